package role

import (
	"context"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol/client"
	"github.com/klamm/klamm/storage"
)

// openThreads is how many logs of a directory are opened at a time, unless the operator has limited
// that. Each needs two descriptors, and mostly waits for the disk.
const openThreads = 16

// openStore opens the logs on disk.
func (r *role) openStore(ctx context.Context, img *metadata.Image, dynamic config.Dynamic) (*storage.Store, error) {
	dirs := r.LogDirs()
	// Older metadata cannot say which directory holds a replica.
	if level := img.Level(); len(dirs) > 1 && !level.HasDirectories() {
		return nil, fmt.Errorf("multiple log directories (aka JBOD) are not supported in the current MetadataVersion %s; need 3.7-IV2 or higher", level)
	}
	r.cordonDirs(dynamic.CordonedDirs)

	cfg, settings := storage.DefaultStoreConfig(), r.Config.Storage
	cfg.LogConfig, cfg.BootID, cfg.Now = r.logConfigs(img), r.BootID, r.Now
	if _, set := r.Static("num.recovery.threads.per.data.dir"); !set && dynamic.RecoveryThreads >= cfg.RecoveryThreads {
		cfg.OpenThreads = min(openThreads, r.Budget.StorageFiles/(2*max(len(dirs), 1)))
	}
	cfg.RecoveryThreads = dynamic.RecoveryThreads
	cfg.RecoveryPointInterval = settings.CheckpointInterval
	cfg.LogStartInterval = settings.StartOffsetInterval
	cfg.HighWatermarkInterval, cfg.SkipIdleWrites = settings.HighWatermarkInterval, r.SkipIdleWrites
	cfg.ExpireInterval = settings.ProducerExpirationCheck
	cfg.RetentionInterval = settings.RetentionInterval
	cfg.InitialTaskDelay = max(settings.InitialTaskDelay, time.Millisecond)
	if _, set := r.Static("log.initial.task.delay.ms"); !set {
		cfg.InitialTaskDelay = min(cfg.InitialTaskDelay, settings.RetentionInterval)
	}
	cfg.EvictCopies = settings.EvictCopies
	cfg.ScrubInterval, cfg.ScrubBytesPerSecond = settings.ScrubInterval, settings.ScrubBytesPerSecond
	cfg.VerifyReads = verifications[settings.FetchVerification]
	cfg.MaxOpenFiles = r.Budget.StorageFiles
	cfg.MaxIndexBytes = r.Budget.IndexBytes
	cfg.ResumeBytes = r.Simulation.ResumeBytes
	cfg.SharedSyncLogs = r.Simulation.SharedSyncLogs
	cfg.MaxProducerStates = r.Budget.ProducerStates
	return storage.OpenStore(ctx, r.FS, dirs, cfg, r.Log)
}

// logConfigs resolves the settings of topics in an image. It caches the last result, because the
// logs of a topic are opened one after another.
func (r *role) logConfigs(img *metadata.Image) func(topic string) storage.LogConfig {
	type resolved struct {
		topic  string
		config storage.LogConfig
	}
	var cache atomic.Pointer[resolved]
	return func(topic string) storage.LogConfig {
		last := cache.Load()
		if last == nil || last.topic != topic {
			last = &resolved{topic, r.configs.topic(img, topic).Log}
			cache.Store(last)
		}
		return last.config
	}
}

// verifications are the values of klamm.fetch.verification.
var verifications = map[string]storage.Verification{
	"none": storage.VerifyNone, "preexisting": storage.VerifyPreexisting, "all": storage.VerifyAll,
}

// cleanerConfig fits the cleaner's settings into the node's memory.
func (r *role) cleanerConfig(c config.Cleaner) storage.CleanerConfig {
	return storage.CleanerConfig{
		Threads: c.Threads, MapBytes: min(c.MapBytes, r.Budget.CleanerBytes), LoadFactor: c.LoadFactor,
		BufferBytes: c.BufferBytes, BytesPerSecond: c.BytesPerSecond, Backoff: c.Backoff,
	}
}

// runRemovals agrees with the other brokers on removing tombstones.
func (s *services) runRemovals(ctx context.Context) error {
	return s.replicas.RunRemovals(ctx, replica.RemovalConfig{
		Interval: func() time.Duration {
			return min(max(s.cleaner.Config().Backoff, 100*time.Millisecond), 15*time.Second)
		},
		Request: s.peerDialer("cleaner", client.Config{MaxFrame: math.MaxInt32}).Request,
	})
}

// closeLogs closes the logs and marks the shutdown as clean.
func (s *services) closeLogs() error {
	s.fetchers.Close()
	s.replicas.SaveBacklogs()
	if err := s.store.Close(s.broker.Epoch(), s.replicas.HighWatermarks()); err != nil {
		return fmt.Errorf("close logs: %w", err)
	}
	return nil
}
