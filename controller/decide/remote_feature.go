package decide

import (
	"fmt"
	"slices"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/cluster/ownfeature"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// This file decides klamm.remote.version. While it is finalized, every broker can read the object
// store, and every voter keeps the store ID.

func remoteActive(img *metadata.Image) bool { return ownfeature.Remote.IsActive(img) }

// RemoteAvailable reports whether the cluster uses remote storage, or a broker is configured for it.
func RemoteAvailable(img *metadata.Image) bool { return ownfeature.Remote.IsAvailable(img) }

// remoteObstacle says why the feature, which is not active, cannot be finalized, or returns "".
func remoteObstacle(img *metadata.Image, env Env) string {
	if level, _ := img.Feature(feature.Remote); level > 0 {
		return fmt.Sprintf("Controller %d has lost the store ID of %s, because an older release wrote its snapshot. Replace its metadata directory.", env.NodeID, feature.Remote)
	}
	if topics := slices.Collect(img.TieredTopics()); len(topics) > 0 {
		return fmt.Sprintf("klamm cannot read the remote segments of the topics that Kafka has tiered (%s). "+
			"Delete these topics, or give up their remote records as docs/reference/migration.md#tiered-topics describes.", grammar.Some(topics))
	}
	return lackingNodes(img, ownfeature.Remote, env)
}

func activateRemote(env Env) record.Record {
	return &record.FeatureLevel{Name: feature.Remote, Level: 1, StoreID: env.NewID()}
}

// markRemote records that a broker has found the marker of a store, if that is the current one.
func markRemote(img *metadata.Image, broker protocol.NodeID, found protocol.UUID) []record.Record {
	if id, active := img.RemoteStore(); !active || id != found || img.RemoteStoreMarked() {
		return nil
	}
	level, _ := img.Feature(feature.Remote)
	return because([]record.Record{&record.FeatureLevel{Name: feature.Remote, Level: level, StoreID: found, StoreMarked: true}},
		ofBroker(broker, "found the identity object in the bucket"))
}

// updateRemote returns the record for a supported level, or why it is refused. An unchanged level
// has no record, so the store ID stays.
func updateRemote(img *metadata.Image, current, level int16, env Env) (_ record.Record, refusal string) {
	switch {
	case level == current:
		return nil, ""
	case level > 0:
		if why := remoteObstacle(img, env); why != "" {
			return nil, why
		}
		return activateRemote(env), ""
	}
	if topics := slices.Collect(img.TieredTopics()); len(topics) > 0 {
		return nil, fmt.Sprintf("These topics are tiered: %s. Delete them, or set remote.storage.enable=false and remote.log.delete.on.disable=true.", grammar.Some(topics))
	}
	if why := backupObstacle(img); why != "" {
		return nil, why
	}
	return &record.FeatureLevel{Name: feature.Remote}, ""
}
