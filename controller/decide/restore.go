package decide

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// This file decides the origins of restored topics. Requests carry them in a tagged field, so that a
// tool that copies or replaces configs can neither start nor end a restore.

// maxOriginBytes limits an origin as text.
const maxOriginBytes = 256

func parseOrigin(text []byte) (metadata.Origin, error) {
	o, err := metadata.ParseOrigin(string(text))
	if err != nil || len(text) > maxOriginBytes {
		return o, protocol.Errorf(protocol.ErrInvalidRequest, "The origin of the restored topic is invalid.")
	}
	return o, nil
}

func originRecord(topic string, o metadata.Origin) record.Record {
	return &record.Config{ResourceType: metadata.ResourceTopic, ResourceName: topic, Name: metadata.OriginConfig, Value: new(o.String())}
}

// beginRestore returns the record of a new topic's origin, if the request has one.
func beginRestore(topic *kmsg.CreateTopicsRequestTopic, tiers *tiering) ([]record.Record, error) {
	text, ok := wire.Origin.Lookup(&topic.UnknownTags)
	if !ok {
		return nil, nil
	}
	switch o, err := parseOrigin(text); {
	case err != nil:
		return nil, err
	case o.State != metadata.RestoreLoading:
		return nil, protocol.Errorf(protocol.ErrInvalidRequest, "A restore must begin in the state %s.", metadata.RestoreLoading)
	case protocol.IsInternalTopic(topic.Topic):
		return nil, protocol.Errorf(protocol.ErrInvalidRequest, "The internal topic %s cannot be restored.", topic.Topic)
	case tiers.whyInactive() != "":
		return nil, protocol.Errorf(protocol.ErrInvalidRequest, "Topics cannot be restored. %s", tiers.whyInactive())
	default:
		return []record.Record{originRecord(topic.Topic, o)}, nil
	}
}

// advanceRestore moves a restore to its next state. An earlier or equal state changes nothing.
func advanceRestore(img *metadata.Image, r *kmsg.IncrementalAlterConfigsRequestResource) ([]record.Record, error) {
	next, err := parseOrigin(wire.Origin.Value(&r.UnknownTags))
	states := []metadata.RestoreState{metadata.RestoreLoading, metadata.RestoreCopying, metadata.RestoreDone}
	now := img.Origin(r.ResourceName)
	switch steps := slices.Index(states, next.State) - slices.Index(states, now.State); {
	case err != nil:
		return nil, err
	case int8(r.ResourceType) != metadata.ResourceTopic || len(r.Configs) > 0:
		return nil, protocol.Errorf(protocol.ErrInvalidRequest, "Only a topic has an origin, and its configs cannot change with it.")
	case now.Store != next.Store || now.Topic != next.Topic || now.Point != next.Point:
		return nil, protocol.Errorf(protocol.ErrInvalidRequest, "The topic '%s' is not being restored from that recovery point.", r.ResourceName)
	case steps > 1:
		return nil, protocol.Errorf(protocol.ErrInvalidRequest, "The topic '%s' is still loading.", r.ResourceName)
	case steps < 1:
		return nil, nil
	}
	return []record.Record{originRecord(r.ResourceName, next)}, nil
}

// backupBrokers returns the brokers on which the backup is on, including those that are down.
func backupBrokers(img *metadata.Image) (ids []protocol.NodeID) {
	for b := range img.Brokers() {
		static := slices.ContainsFunc(b.Features, func(f record.FeatureRange) bool { return f.Name == feature.StaticBackup })
		dynamic := img.Layers(b.ID, nil)
		_, overridden := dynamic.BrokerValue(config.BackupIntervalKey)
		if dynamic.Backup().Interval > 0 || (static && !overridden) {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

// backupObstacle says why a backup or a restore still needs klamm.remote.version, or returns "".
func backupObstacle(img *metadata.Image) string {
	if ids := backupBrokers(img); len(ids) > 0 {
		return "The backup is on for these brokers: " + list(ids) + ". Set " + config.BackupIntervalKey + "=0 for all brokers."
	}
	var topics []string
	for t, o := range img.RestoredTopics() {
		if o.State != metadata.RestoreDone {
			topics = append(topics, t.Name)
		}
	}
	if len(topics) > 0 {
		return "These topics are being restored: " + grammar.Some(topics) + ". Finish the restore, or delete them."
	}
	return ""
}

// dropOrigins adds the removal of all origins to records that lower klamm.remote.version, because
// Kafka and earlier releases would take them for invalid configs.
func dropOrigins(img *metadata.Image, records []record.Record) []record.Record {
	if slices.ContainsFunc(records, func(rec record.Record) bool {
		f, ok := rec.(*record.FeatureLevel)
		return ok && f.Name == feature.Remote && f.Level == 0
	}) {
		for t := range img.RestoredTopics() {
			records = append(records, &record.Config{
				ResourceType: metadata.ResourceTopic,
				ResourceName: t.Name,
				Name:         metadata.OriginConfig,
			})
		}
	}
	return records
}
