package role

import (
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/telemetry"
)

var (
	scrubBytes        = host.Counter("klamm_scrub_bytes_total", "Bytes that the scrub has read.")
	scrubCompleted    = host.Gauge("klamm_scrub_completed_timestamp_seconds", "When the last pass of the scrub ended, or 0.")
	scrubPass         = host.Gauge("klamm_scrub_pass_seconds", "Estimated duration of a pass of the scrub.")
	crashScanBytes    = host.Gauge("klamm_log_crash_scan_bytes", "Estimate of what a start would read if the broker crashed now.")
	damagedOffsets    = host.Gauge("klamm_log_damaged_offsets", "Offsets that cannot be read, for each damaged log.")
	repairedRanges    = host.Counter("klamm_log_repairs_total", "Damaged ranges that were repaired.")
	withdrawnReplicas = host.Gauge("klamm_replicas_withdrawn", "Replicas that cannot be elected because of damage or a full disk.")
)

func (s *services) emitHealing(emit telemetry.Emit) {
	for _, dir := range s.store.Dirs() {
		bytes, completed := dir.ScrubStats()
		emit(scrubBytes, float64(bytes), "logDirectory", dir.Path())
		emit(scrubPass, float64(dir.ScrubPassSeconds()), "logDirectory", dir.Path())
		emit(scrubCompleted, float64(completed.Unix()), "logDirectory", dir.Path())
		if scanBytes, known := s.store.CrashScanBytes(dir); known {
			emit(crashScanBytes, float64(scanBytes), "logDirectory", dir.Path())
		}
	}
	withdrawn, repaired := s.replicas.HealingStats()
	emit(withdrawnReplicas, float64(withdrawn))
	emit(repairedRanges, float64(repaired))
	if len(s.store.DamagedLogs()) == 0 {
		return
	}
	for tp, log := range s.store.Logs() {
		var offsets int64
		for _, r := range log.Damage() {
			if !r.Suspected {
				offsets += r.To - r.From
			}
		}
		if offsets > 0 {
			emit(damagedOffsets, float64(offsets), labelsOf(tp)...)
		}
	}
}
