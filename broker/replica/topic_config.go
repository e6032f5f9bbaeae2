package replica

import (
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/quota"
	"github.com/klamm/klamm/storage"
)

// TopicConfig is a topic's effective configuration, with broker and static defaults resolved. The
// partitions of a topic share one, and it is never modified.
type TopicConfig struct {
	// Log configures segments, indexes and flushing. Its jitter is the maximum, below which each
	// log draws its own.
	Log storage.LogConfig
	// MinInSyncReplicas is how many in-sync replicas acks=all requires (min.insync.replicas). A
	// value above the number of replicas means all of them.
	MinInSyncReplicas int
	// MaxMessageBytes bounds a batch as it is sent (max.message.bytes).
	MaxMessageBytes int
	// MaxDecompressedBytes bounds a batch after decompression (max.decompressed.message.bytes).
	MaxDecompressedBytes int
	// AppendTime replaces the producer's timestamps with the leader's clock
	// (message.timestamp.type=LogAppendTime).
	AppendTime bool
	// TimestampBeforeMs and TimestampAfterMs limit how far a producer's timestamp may be from now
	// (message.timestamp.before.max.ms, message.timestamp.after.max.ms). The first defaults to the
	// largest int64, which overflows a time.Duration.
	TimestampBeforeMs, TimestampAfterMs int64
	// Compacted requires a key in every record (cleanup.policy).
	Compacted bool
	// Deletes allows retention and DeleteRecords to remove records (cleanup.policy).
	Deletes bool
	// Recompress converts batches of other codecs to Codec, at Level if the codec has levels
	// (compression.type). If it is false, batches keep the producer's codec.
	Recompress bool
	Codec      batch.Codec
	Level      int
	// LeaderThrottled and FollowerThrottled are the throttled partitions on this broker
	// (leader.replication.throttled.replicas, follower.replication.throttled.replicas).
	LeaderThrottled, FollowerThrottled quota.Replicas
	// UncleanElections is unclean.leader.election.enable. Copies of the records that such a
	// topic has lost expire.
	UncleanElections bool
	// Remote takes effect while Log.Tiered is set, except for its DeleteOnDisable.
	Remote config.TopicRemote
	// Restoring is set while the leaders load the topic from a backup. Log must then keep all records.
	Restoring bool
	// Refusal, if set, is why this broker must not serve the topic. Its replicas stay offline.
	Refusal error

	// The manager sets these from the metadata. They are empty unless a mirror has the topic.
	mirror      string
	mirrorState mirrorstate.State
	// automatic holds the new replica of each partition that the balancer moves.
	automatic map[int32]protocol.NodeID
}

// FetchNeedsZstd reports whether only clients that support zstd may fetch the topic (KIP-110). As
// in Kafka, a batch that its producer compressed with zstd is served to all clients.
func (c *TopicConfig) FetchNeedsZstd() bool { return c.Recompress && c.Codec == batch.CodecZstd }

// topicConfig returns a topic's configuration with its place in a mirror, and its automatic moves.
func (m *Manager) topicConfig(img *metadata.Image, topic string) *TopicConfig {
	config := m.cfg.TopicConfig(img, topic)
	state := mirrorstate.TopicOf(img, topic)
	config.mirror, config.mirrorState = state.Mirror, state.State
	config.automatic = automaticMoves(img, topic)
	return &config
}
