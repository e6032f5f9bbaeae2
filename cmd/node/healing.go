package node

import (
	"context"

	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/telemetry"
)

// verifications are the values of klamm.fetch.verification.
var verifications = map[string]storage.Verification{
	"none": storage.VerifyNone, "preexisting": storage.VerifyPreexisting, "all": storage.VerifyAll,
}

func (h *brokerHalf) runHealing(ctx context.Context) error { return h.replicas.RunHealing(ctx) }

var (
	scrubBytes        = counterOf("klamm_scrub_bytes_total", "Bytes that the scrub has read.")
	scrubCompleted    = gaugeOf("klamm_scrub_completed_timestamp_seconds", "When the last pass of the scrub ended, or 0.")
	damagedOffsets    = gaugeOf("klamm_log_damaged_offsets", "Offsets that cannot be read, for each damaged log.")
	repairedRanges    = counterOf("klamm_log_repairs_total", "Damaged ranges that were repaired.")
	withdrawnReplicas = gaugeOf("klamm_replicas_withdrawn", "Replicas that cannot be elected because of damage or a full disk.")
)

func (g *gauges) registerHealing(m *telemetry.Metrics) {
	g.collect(m, (*brokerHalf).emitHealing, scrubBytes, scrubCompleted, damagedOffsets, repairedRanges, withdrawnReplicas)
}

func (h *brokerHalf) emitHealing(emit telemetry.Emit) {
	for _, dir := range h.store.Dirs() {
		bytes, completed := dir.ScrubStats()
		emit(scrubBytes, float64(bytes), "logDirectory", dir.Path())
		emit(scrubCompleted, float64(completed.Unix()), "logDirectory", dir.Path())
	}
	withdrawn, repaired := h.replicas.HealingStats()
	emit(withdrawnReplicas, float64(withdrawn))
	emit(repairedRanges, float64(repaired))
	if len(h.store.DamagedLogs()) == 0 {
		return
	}
	for tp, log := range h.store.Logs() {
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
