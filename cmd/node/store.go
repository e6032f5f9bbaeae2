package node

import (
	"context"
	"fmt"
	"time"

	"github.com/klamm/klamm/broker/replica"
	cluster "github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// checkDirectories refuses several log directories where the cluster's
// metadata.version cannot say which of them a replica is in.
func checkDirectories(img *cluster.Image, n int) error {
	if level := img.Level(); n > 1 && !level.HasDirectories() {
		return fmt.Errorf("multiple log directories (aka JBOD) are not supported in the current MetadataVersion %s; need 3.7-IV2 or higher", level)
	}
	return nil
}

// load opens the logs on disk.
func (h *brokerHalf) load(ctx context.Context, img *cluster.Image) error {
	if err := checkDirectories(img, len(h.n.logDirs())); err != nil {
		return err
	}
	cfg := storage.DefaultStoreConfig()
	s := h.n.cfg.Storage
	cfg.LogConfig = func(topic string) storage.LogConfig { return h.configs.topic(img, topic).Log }
	dynamic := h.configs.dynamic(img)
	h.throttles.set(dynamic)
	h.cordonDirs(dynamic.CordonedDirs)
	cfg.RecoveryThreads = dynamic.RecoveryThreads
	cfg.RecoveryPointInterval = s.CheckpointInterval
	cfg.LogStartInterval = s.StartOffsetInterval
	cfg.HighWatermarkInterval = s.HighWatermarkInterval
	cfg.ExpireInterval = s.ProducerExpirationCheck
	cfg.RetentionInterval = s.RetentionInterval
	cfg.InitialTaskDelay = max(s.InitialTaskDelay, time.Millisecond)
	if _, set := h.configs.static("log.initial.task.delay.ms"); !set {
		cfg.InitialTaskDelay = min(cfg.InitialTaskDelay, s.RetentionInterval)
	}
	cfg.EvictCopies = s.EvictCopies
	cfg.ScrubInterval, cfg.ScrubBytesPerSecond = s.ScrubInterval, s.ScrubBytesPerSecond
	cfg.VerifyReads = verifications[s.FetchVerification]
	cfg.MaxOpenFiles = h.n.budget.StorageFiles
	cfg.MaxProducerStates = h.n.budget.ProducerStates
	store, err := storage.OpenStore(ctx, vfs.OS(), h.n.logDirs(), cfg, h.n.log)
	if err != nil {
		return err
	}
	h.store = store
	h.puller = h.newPuller()
	h.replicas = replica.NewManager(replica.Config{
		Node: h.n.cfg.Node.ID, Store: replica.NewStore(store), TopicConfig: h.configs.topic,
		Puller: h.puller, ISR: h.inSync(), BootID: vfs.BootID(),
		Healing: replica.HealingConfig{Logs: store, Request: h.peerRequests("repair")},
		Moves:   replica.MoveConfig{Directories: store, Threads: h.n.cfg.Replicas.MoveThreads, Rate: h.throttles.moves},
	}, h.n.log)
	h.broker.ReportLogs(h.replicas)
	h.cleaner = storage.NewCleaner(store, h.cleanerConfig(dynamic.Cleaner), h.replicas.HighWatermark)
	h.n.gauges.half.Store(h)
	return nil
}

// closeLogs closes the logs with the mark of a clean stop.
func (h *brokerHalf) closeLogs() error {
	if h.store == nil {
		return nil
	}
	h.puller.Close()
	if err := h.store.Close(h.broker.Epoch(), h.replicas.HighWatermarks()); err != nil {
		return fmt.Errorf("close logs: %w", err)
	}
	return nil
}
