package node

import (
	"context"
	"strconv"
	"time"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/telemetry"
)

// cleanerConfig fits the cleaner's settings into the node's memory.
func (h *brokerHalf) cleanerConfig(c config.Cleaner) storage.CleanerConfig {
	if limit := h.n.budget.CleanerBytes; c.MapBytes > limit {
		h.n.log.Info().Int64("bytes", limit).Msg("log.cleaner.dedupe.buffer.size is limited to an eighth of the memory")
		c.MapBytes = limit
	}
	return storage.CleanerConfig{
		Threads: c.Threads, MapBytes: c.MapBytes, LoadFactor: c.LoadFactor,
		BufferBytes: c.BufferBytes, BytesPerSecond: c.BytesPerSecond, Backoff: c.Backoff,
	}
}

func (h *brokerHalf) runCleaner(ctx context.Context) error { return h.cleaner.Run(ctx) }

// runRemovals agrees with the other brokers on removing tombstones.
func (h *brokerHalf) runRemovals(ctx context.Context) error {
	return h.replicas.RunRemovals(ctx, replica.RemovalConfig{
		Interval: func() time.Duration {
			return min(max(h.cleaner.Config().Backoff, 100*time.Millisecond), 15*time.Second)
		},
		Request: h.peerRequests("cleaner"),
	})
}

var (
	cleanerRecopy      = gaugeOf("kafka_log_logcleaner_cleaner_recopy_percent", "Share of the bytes that remained after the last pass.")
	cleanerUtilization = gaugeOf("kafka_log_logcleaner_max_buffer_utilization_percent", "Share of the offset map that the last pass used.")
	cleanerTime        = gaugeOf("kafka_log_logcleaner_max_clean_time_secs", "Duration of the last pass.")
	cleanerDelay       = gaugeOf("kafka_log_logcleaner_max_compaction_delay_secs", "Largest excess over max.compaction.lag.ms.")
	cleanerDirty       = gaugeOf("kafka_log_logcleanermanager_max_dirty_percent", "Dirty ratio of the dirtiest log.")
	cleanerLastRun     = gaugeOf("kafka_log_logcleanermanager_time_since_last_run_ms", "Time since the cleaner looked for work.")
	uncleanableBytes   = gaugeOf("kafka_log_logcleanermanager_uncleanable_bytes", "Dirty bytes of the logs whose last pass failed.")
	uncleanableCount   = gaugeOf("kafka_log_logcleanermanager_uncleanable_partitions_count", "Logs whose last pass failed.")
	uncleanableLog     = gaugeOf("klamm_cleaner_uncleanable", "1 for each log whose last pass failed.")
	cleanerPasses      = counterOf("klamm_cleaner_passes_total", "Completed passes.")
	cleanerWritten     = counterOf("klamm_cleaner_written_bytes_total", "Bytes that completed passes wrote.")
	removalHeld        = gaugeOf("klamm_cleaner_removal_held_seconds", "How long expired tombstones and markers have waited, with the replica that holds them and the reason.")
)

func (g *gauges) registerCleaner(m *telemetry.Metrics) {
	g.collect(m, (*brokerHalf).emitCleaner, cleanerRecopy, cleanerUtilization, cleanerTime, cleanerDelay, cleanerDirty, cleanerLastRun,
		uncleanableBytes, uncleanableCount, uncleanableLog, cleanerPasses, cleanerWritten, removalHeld)
}

func (h *brokerHalf) emitCleaner(emit telemetry.Emit) {
	s := h.cleaner.Stats()
	emit(cleanerRecopy, 100*s.RetainedRatio)
	emit(cleanerUtilization, 100*s.MapUtilization)
	emit(cleanerTime, s.Duration.Seconds())
	emit(cleanerDelay, s.MaxOverdue.Seconds())
	emit(cleanerDirty, 100*s.MaxDirtyRatio)
	emit(cleanerLastRun, float64(time.Since(s.LastCheck).Milliseconds()))
	emit(cleanerPasses, float64(s.Passes))
	emit(cleanerWritten, float64(s.WrittenBytes))
	for _, dir := range h.store.Dirs() {
		var count, bytes float64
		for _, log := range s.Uncleanable {
			if log.Dir == dir {
				count, bytes = count+1, bytes+float64(log.DirtyBytes)
				emit(uncleanableLog, 1, labelsOf(log.TopicPartition)...)
			}
		}
		emit(uncleanableCount, count, "logDirectory", dir.Path())
		emit(uncleanableBytes, bytes, "logDirectory", dir.Path())
	}
	for _, hold := range h.replicas.RemovalHolds() {
		emit(removalHeld, time.Since(hold.Since).Seconds(),
			append(labelsOf(hold.TopicPartition), "replica", strconv.Itoa(int(hold.Replica)), "reason", string(hold.Reason))...)
	}
}
