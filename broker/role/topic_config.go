package role

import (
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/internal/cluster/policy"
	"github.com/klamm/klamm/internal/unsupported"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/quota"
	"github.com/klamm/klamm/storage"
)

// topic returns the settings of a topic's logs and producers, from the topic's own configs down to
// server.properties and Kafka's defaults.
func (c configs) topic(img *metadata.Image, topic string) replica.TopicConfig {
	layers := c.topicLayers(img, topic)
	layers.Topic = policy.WithRequiredConfigs(topic, layers)
	v := config.ResolveTopic(layers)
	if _, isSet := layers.Topic(flushMessages.Name); !isSet && protocol.IsInternalTopic(topic) && hasFlushedTopic(img) {
		v.FlushMessages = 1 // the transactions and offsets of that topic must last as long as its records
	}
	codec, recompress := codecs[v.CompressionType]
	cfg := replica.TopicConfig{
		Log: storage.LogConfig{
			SegmentBytes:           v.SegmentBytes,
			SegmentMs:              v.SegmentMs,
			SegmentJitterMs:        min(v.SegmentJitterMs, v.SegmentMs),
			IndexIntervalBytes:     v.IndexIntervalBytes,
			SegmentIndexBytes:      v.SegmentIndexBytes,
			FlushMessages:          v.FlushMessages,
			FlushMs:                v.FlushMs,
			RetentionMs:            -1,
			RetentionBytes:         -1,
			ProducerIDExpirationMs: v.ProducerIDExpirationMs,
			DeleteDelayMs:          v.FileDeleteDelayMs,
			Compaction: storage.CompactionConfig{
				Enabled: v.Compact, DeleteRetentionMs: v.DeleteRetentionMs, MinDirtyRatio: v.MinCleanableDirtyRatio,
				MinLagMs: v.MinCompactionLagMs, MaxLagMs: v.MaxCompactionLagMs,
			},
		},
		MinInSyncReplicas:    int(v.MinInsyncReplicas),
		MaxMessageBytes:      int(v.MaxMessageBytes),
		MaxDecompressedBytes: int(v.MaxDecompressedMessageBytes),
		AppendTime:           v.LogAppendTime,
		TimestampBeforeMs:    v.TimestampBeforeMaxMs,
		TimestampAfterMs:     v.TimestampAfterMaxMs,
		Compacted:            v.Compact,
		Deletes:              v.Delete,
		Recompress:           recompress,
		Codec:                codec,
		UncleanElections:     v.UncleanLeaderElectionEnable,
		LeaderThrottled:      quota.ReplicasOf(v.LeaderThrottled, c.node),
		FollowerThrottled:    quota.ReplicasOf(v.FollowerThrottled, c.node),
	}
	// A mirrored log begins where the source's does.
	if v.Delete && !mirrorstate.TopicOf(img, topic).State.IsReadOnly() {
		cfg.Log.RetentionMs, cfg.Log.RetentionBytes = v.RetentionMs, v.RetentionBytes
	}
	cfg.Log.KeepRemote = !v.Remote.DeleteOnDisable // also without a store, which the metadata may have lost
	if _, active := img.RemoteStore(); active {
		cfg.Remote, cfg.Log.Tiered = v.Remote, v.Remote.Enabled
	} else {
		cfg.Refusal = unsupported.CheckTopic(topic, layers)
	}
	// The store opens the log of a refused topic anyway, and must leave it as it is.
	if cfg.Restoring = img.Origin(topic).State == metadata.RestoreLoading; cfg.Restoring || cfg.Refusal != nil {
		cfg.Log.RetentionMs, cfg.Log.RetentionBytes, cfg.Log.Compaction.Enabled = -1, -1, false
	}
	switch codec {
	case batch.CodecGzip:
		cfg.Level = int(v.GzipLevel)
	case batch.CodecLZ4:
		cfg.Level = int(v.Lz4Level)
	case batch.CodecZstd:
		cfg.Level = int(v.ZstdLevel)
	}
	return cfg
}

func (c configs) topicLayers(img *metadata.Image, topic string) config.Layers {
	layers := img.Layers(c.node, c.static)
	layers.Topic = img.ConfigsOf(metadata.Resource{Type: metadata.ResourceTopic, Name: topic})
	return layers
}

var flushMessages, _ = config.TopicKey("flush.messages")

// hasFlushedTopic reports whether an application's topic has flush.messages=1 among its own configs.
func hasFlushedTopic(img *metadata.Image) bool {
	for res := range img.ConfigResources() {
		_, isSet := img.Config(res, flushMessages.Name)
		if isSet && res.Type == metadata.ResourceTopic && !protocol.IsInternalTopic(res.Name) &&
			flushMessages.ValueIn(config.Layers{Topic: img.ConfigsOf(res)}).Int == 1 {
			return true
		}
	}
	return false
}

// codecs are the values of compression.type that require a codec. "producer" keeps batches as they
// arrive.
var codecs = map[string]batch.Codec{
	"uncompressed": batch.CodecNone,
	"gzip":         batch.CodecGzip,
	"snappy":       batch.CodecSnappy,
	"lz4":          batch.CodecLZ4,
	"zstd":         batch.CodecZstd,
}
