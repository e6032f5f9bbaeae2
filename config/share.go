package config

import (
	"math"
	"strconv"
	"strings"
	"time"
)

// Share are the settings of the share coordinator and of share sessions. Those of a single
// share group are in Group.
type Share struct {
	// MaxSessions limits the share sessions of a broker (group.share.max.share.sessions, 2,000).
	MaxSessions int
	// UpdatesPerSnapshot is how many updates of a share partition follow a snapshot
	// (share.coordinator.snapshot.update.records.per.snapshot, 500).
	UpdatesPerSnapshot int
	// PruneInterval is how often obsolete records are deleted
	// (share.coordinator.state.topic.prune.interval.ms, 5 min). ColdSnapshotInterval is the age at
	// which a snapshot is written again (share.coordinator.cold.partition.snapshot.interval.ms, 5 min).
	PruneInterval, ColdSnapshotInterval time.Duration
	// WriteTimeout is how long a write waits for the in-sync replicas
	// (share.coordinator.write.timeout.ms, 5 s).
	WriteTimeout time.Duration
	// LoadBytes is read at a time when a partition is loaded
	// (share.coordinator.load.buffer.size, 5 MiB).
	LoadBytes int
	// Codec is the ID of the codec that compresses the records
	// (share.coordinator.state.topic.compression.codec, none).
	Codec int8
	// Partitions, Replicas, MinISR and SegmentBytes are used when __share_group_state is created
	// (share.coordinator.state.topic.*; 50, 3, 2 and 100 MiB).
	Partitions           int32
	Replicas             int16
	MinISR, SegmentBytes int32
}

func (r *reader) share() Share {
	return Share{
		MaxSessions:          int(r.long("group.share.max.share.sessions")),
		UpdatesPerSnapshot:   int(r.long("share.coordinator.snapshot.update.records.per.snapshot")),
		PruneInterval:        r.ms("share.coordinator.state.topic.prune.interval.ms"),
		ColdSnapshotInterval: r.ms("share.coordinator.cold.partition.snapshot.interval.ms"),
		WriteTimeout:         r.ms("share.coordinator.write.timeout.ms"),
		LoadBytes:            int(r.long("share.coordinator.load.buffer.size")),
		Codec:                r.codec("share.coordinator.state.topic.compression.codec"),
		Partitions:           r.int32("share.coordinator.state.topic.num.partitions"),
		Replicas:             int16(r.long("share.coordinator.state.topic.replication.factor")),
		MinISR:               r.int32("share.coordinator.state.topic.min.isr"),
		SegmentBytes:         r.segmentBytes("share.coordinator.state.topic.segment.bytes"),
	}
}

// OffsetResetAge returns the duration of share.auto.offset.reset=by_duration, and otherwise 0.
func (g ShareGroup) OffsetResetAge() time.Duration {
	parts := isoDuration().FindStringSubmatch(strings.TrimPrefix(g.OffsetReset, "by_duration:"))
	if parts == nil {
		return 0
	}
	var age float64
	for i, unit := range map[int]time.Duration{1: 24 * time.Hour, 3: time.Hour, 4: time.Minute, 5: time.Second} {
		// An absent part fails to parse, and counts as 0.
		n, _ := strconv.ParseFloat(strings.ReplaceAll(strings.TrimRight(parts[i], "DHMSdhms"), ",", "."), 64)
		age += n * float64(unit)
	}
	return time.Duration(min(age, math.MaxInt64/2))
}

// DeadLetterTopicKey is the topic config that lets share groups write dead letters to a topic.
const DeadLetterTopicKey = "errors.deadletterqueue.group.enable"

// DeadLetters are the settings that apply to one dead-letter topic (KIP-1191).
type DeadLetters struct {
	// Prefix is what its name must start with (errors.deadletterqueue.topic.name.prefix, "dlq.").
	Prefix string
	// AutoCreate is errors.deadletterqueue.auto.create.topics.enable (false).
	AutoCreate bool
	// Enabled is the topic's DeadLetterTopicKey (false), and MaxMessageBytes its max.message.bytes.
	Enabled         bool
	MaxMessageBytes int
}

// ResolveDeadLetters returns the settings of the topic whose configs are in Layers.Topic.
func ResolveDeadLetters(l Layers) DeadLetters {
	enabled, _ := l.Topic(DeadLetterTopicKey)
	return DeadLetters{
		Prefix:          l.brokerText("errors.deadletterqueue.topic.name.prefix"),
		AutoCreate:      l.brokerParsed("errors.deadletterqueue.auto.create.topics.enable").Bool,
		Enabled:         strings.EqualFold(trim(enabled), "true"),
		MaxMessageBytes: int(ResolveTopic(l).MaxMessageBytes),
	}
}
