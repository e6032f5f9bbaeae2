package decide

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// This file decides klamm.remote.version. While it is finalized, every broker can read the object
// store, and every voter keeps the store ID.

func supportsRemote(features []record.FeatureRange) bool {
	return outside(features, feature.Remote, 1, "") == ""
}

func remoteActive(img *metadata.Image) bool {
	_, active := img.RemoteStore()
	return active
}

// RemoteAvailable reports whether the cluster uses remote storage, or a broker is configured for it.
func RemoteAvailable(img *metadata.Image) bool {
	for b := range img.Brokers() {
		if supportsRemote(b.Features) {
			return true
		}
	}
	level, _ := img.Feature(feature.Remote)
	return level > 0
}

// DueRegistration returns the registration that a controller must send, or nil if the image has it.
// It adds klamm.remote.version only if RemoteAvailable, so that the metadata of any other cluster
// equals Kafka's.
func DueRegistration(img *metadata.Image, own *kmsg.ControllerRegistrationRequest) *kmsg.ControllerRegistrationRequest {
	known, ok := img.Controller(protocol.NodeID(own.ControllerID))
	remote := RemoteAvailable(img)
	switch {
	case !img.Level().HasControllerRegistration():
		return nil
	case ok && known.IncarnationID == own.IncarnationID && (!remote || supportsRemote(known.Features)):
		return nil
	case !remote:
		return own
	}
	req := *own
	req.Features = append(slices.Clip(req.Features), kmsg.ControllerRegistrationRequestFeature{Name: feature.Remote, MaxSupportedVersion: feature.RemoteMax})
	return &req
}

func controllerSupportsRemote(img *metadata.Image, id protocol.NodeID) bool {
	c, ok := img.Controller(id)
	return ok && supportsRemote(c.Features)
}

// CheckVoterFeatures refuses a new voter that would drop the store ID.
func CheckVoterFeatures(img *metadata.Image, id protocol.NodeID) error {
	if remoteActive(img) && !controllerSupportsRemote(img, id) {
		return protocol.Errorf(protocol.ErrInvalidRequest,
			"Controller %d has not registered support for %s, which the cluster has finalized. Upgrade it first.", id, feature.Remote)
	}
	return nil
}

// remoteObstacle says why the feature, which is not active, cannot be finalized, or returns "".
func remoteObstacle(img *metadata.Image, env Env) string {
	if level, _ := img.Feature(feature.Remote); level > 0 {
		return fmt.Sprintf("Controller %d has lost the store ID of %s, because an older release wrote its snapshot. Replace its metadata directory.", env.NodeID, feature.Remote)
	}
	if topics := slices.Collect(img.TieredTopics()); len(topics) > 0 {
		return fmt.Sprintf("klamm cannot read the remote segments of the topics that Kafka has tiered (%s). "+
			"Delete these topics, or give up their remote records as docs/reference/migration.md#tiered-topics describes.", someNames(topics))
	}
	if !img.Level().HasControllerRegistration() {
		return "It requires metadata.version 3.7-IV0 or later."
	}
	var brokers, voters []protocol.NodeID
	for b := range img.Brokers() {
		if !supportsRemote(b.Features) {
			brokers = append(brokers, b.ID)
		}
	}
	// Only voters count, because the registration of a removed controller remains.
	if env.Voters != nil {
		for _, id := range env.Voters() {
			if id != env.NodeID && !controllerSupportsRemote(img, id) {
				voters = append(voters, id)
			}
		}
	}
	var reasons []string
	if len(brokers) > 0 {
		reasons = append(reasons, fmt.Sprintf("These brokers do not support %s: %s. "+
			"Run them with this release, remote.log.storage.system.enable=true and klamm.remote.url, or decommission them.", feature.Remote, list(brokers)))
	}
	if len(voters) > 0 {
		reasons = append(reasons, fmt.Sprintf("These controllers have not registered support for %s: %s. "+
			"Run them with this release, or remove them from the quorum.", feature.Remote, list(voters)))
	}
	return strings.Join(reasons, " ")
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
		return nil, fmt.Sprintf("These topics are tiered: %s. Delete them, or set remote.storage.enable=false and remote.log.delete.on.disable=true.", someNames(topics))
	}
	if why := backupObstacle(img); why != "" {
		return nil, why
	}
	return &record.FeatureLevel{Name: feature.Remote}, ""
}

// someNames lists the first few names.
func someNames(names []string) string {
	const shown = 10
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
}
