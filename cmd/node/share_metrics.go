package node

import "github.com/klamm/klamm/telemetry"

const (
	shareSessionMetric = "kafka_server_sharesessioncache_"
	shareGroupMetric   = "kafka_server_sharegroupmetrics_"
)

var (
	shareSessions          = gaugeOf(shareSessionMetric+"sharesessionscount", "Share sessions on this broker.")
	shareSessionPartitions = gaugeOf(shareSessionMetric+"sharepartitionscount", "Partitions in these sessions.")
	shareSessionEvictions  = counterOf(shareSessionMetric+"sharesessionevictions_total", "Share sessions that ended with their connection.")
	shareAcknowledgements  = counterOf(shareGroupMetric+"recordacknowledgements_total", "Records that share consumers have acknowledged, by type.")
	shareLoads             = counterOf(shareGroupMetric+"partitionloadtimems_count", "Share partitions that this broker has loaded as their leader.")
	shareLoadTime          = counterOf("klamm_share_partition_load_seconds_total", "Time that these loads took.")
	shareDeadLetters       = counterOf(shareGroupMetric+"deadletterqueuerecordcount_count", "Records written to dead-letter topics.")
	shareDeadLetterErrors  = counterOf("klamm_share_dead_letter_failures_total", "Times that records were archived because their dead letters could not be written.")
	shareInFlight          = gaugeOf("kafka_server_sharepartitionmetrics_inflightmessagecount", "In-flight records of all share partitions led by this broker.")
	shareLockTimeouts      = counterOf("kafka_server_sharepartitionmetrics_acquisitionlocktimeout_total", "Records whose acquisition lock expired.")
	shareWrites            = counterOf("kafka_server_share_coordinator_metrics_write_total", "Writes of share state that this broker has committed as share coordinator.")
	shareWriteTime         = counterOf("klamm_share_state_write_seconds_total", "Time that these writes took.")
)

func (g *gauges) registerShares(m *telemetry.Metrics) {
	g.collect(m, (*brokerHalf).emitShares, shareSessions, shareSessionPartitions, shareSessionEvictions, shareAcknowledgements, shareLoads, shareLoadTime,
		shareDeadLetters, shareDeadLetterErrors, shareInFlight, shareLockTimeouts, shareWrites, shareWriteTime)
}

func (h *brokerHalf) emitShares(emit telemetry.Emit) {
	s := h.shares.Stats()
	emit(shareSessions, float64(s.Sessions))
	emit(shareSessionPartitions, float64(s.SessionPartitions))
	emit(shareSessionEvictions, float64(s.Evictions))
	emit(shareAcknowledgements, float64(s.Accepted), "ackType", "Accept")
	emit(shareAcknowledgements, float64(s.Released), "ackType", "Release")
	emit(shareAcknowledgements, float64(s.Rejected), "ackType", "Reject")
	emit(shareAcknowledgements, float64(s.Renewed), "ackType", "Renew")
	emit(shareLoads, float64(s.Loads))
	emit(shareLoadTime, s.LoadTime.Seconds())
	emit(shareDeadLetters, float64(s.DeadLetters))
	emit(shareDeadLetterErrors, float64(s.DeadLetterFailures))
	emit(shareInFlight, float64(s.InFlight))
	emit(shareLockTimeouts, float64(s.LockTimeouts))
	emit(shareWrites, float64(s.Writes))
	emit(shareWriteTime, s.WriteTime.Seconds())
}
