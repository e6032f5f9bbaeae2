package role

import (
	"strconv"
	"time"

	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/telemetry"
)

var (
	cleanerRecopy      = host.Gauge("kafka_log_logcleaner_cleaner_recopy_percent", "Share of the bytes that remained after the last pass.")
	cleanerUtilization = host.Gauge("kafka_log_logcleaner_max_buffer_utilization_percent", "Share of the offset map that the last pass used.")
	cleanerTime        = host.Gauge("kafka_log_logcleaner_max_clean_time_secs", "Duration of the last pass.")
	cleanerDelay       = host.Gauge("kafka_log_logcleaner_max_compaction_delay_secs", "Largest excess over max.compaction.lag.ms.")
	cleanerDirty       = host.Gauge("kafka_log_logcleanermanager_max_dirty_percent", "Dirty ratio of the dirtiest log.")
	cleanerLastRun     = host.Gauge("kafka_log_logcleanermanager_time_since_last_run_ms", "Time since the cleaner looked for work.")
	uncleanableBytes   = host.Gauge("kafka_log_logcleanermanager_uncleanable_bytes", "Dirty bytes of the logs whose last pass failed.")
	uncleanableCount   = host.Gauge("kafka_log_logcleanermanager_uncleanable_partitions_count", "Logs whose last pass failed.")
	uncleanableLog     = host.Gauge("klamm_cleaner_uncleanable", "1 for each log whose last pass failed.")
	cleanerPasses      = host.Counter("klamm_cleaner_passes_total", "Completed passes.")
	cleanerWritten     = host.Counter("klamm_cleaner_written_bytes_total", "Bytes that completed passes wrote.")
	removalHeld        = host.Gauge("klamm_cleaner_removal_held_seconds", "How long expired tombstones and markers have waited, with the replica that holds them and the reason.")
)

func (s *services) emitCleaner(emit telemetry.Emit) {
	stats := s.cleaner.Stats()
	emit(cleanerRecopy, 100*stats.RetainedRatio)
	emit(cleanerUtilization, 100*stats.MapUtilization)
	emit(cleanerTime, stats.Duration.Seconds())
	emit(cleanerDelay, stats.MaxOverdue.Seconds())
	emit(cleanerDirty, 100*stats.MaxDirtyRatio)
	emit(cleanerLastRun, float64(time.Since(stats.LastCheck).Milliseconds()))
	emit(cleanerPasses, float64(stats.Passes))
	emit(cleanerWritten, float64(stats.WrittenBytes))
	for _, dir := range s.store.Dirs() {
		var count, bytes float64
		for _, log := range stats.Uncleanable {
			if log.Dir == dir {
				count, bytes = count+1, bytes+float64(log.DirtyBytes)
				emit(uncleanableLog, 1, labelsOf(log.TopicPartition)...)
			}
		}
		emit(uncleanableCount, count, "logDirectory", dir.Path())
		emit(uncleanableBytes, bytes, "logDirectory", dir.Path())
	}
	for _, hold := range s.replicas.RemovalHolds() {
		emit(removalHeld, time.Since(hold.Since).Seconds(),
			append(labelsOf(hold.TopicPartition), "replica", strconv.Itoa(int(hold.Replica)), "reason", string(hold.Reason))...)
	}
}
