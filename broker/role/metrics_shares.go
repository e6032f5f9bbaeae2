package role

import (
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/telemetry"
)

const (
	shareSessionMetric = "kafka_server_sharesessioncache_"
	shareGroupMetric   = "kafka_server_sharegroupmetrics_"
)

var (
	shareSessions          = host.Gauge(shareSessionMetric+"sharesessionscount", "Share sessions on this broker.")
	shareSessionPartitions = host.Gauge(shareSessionMetric+"sharepartitionscount", "Partitions in these sessions.")
	shareSessionEvictions  = host.Counter(shareSessionMetric+"sharesessionevictions_total", "Share sessions that ended with their connection.")
	shareAcknowledgements  = host.Counter(shareGroupMetric+"recordacknowledgements_total", "Records that share consumers have acknowledged, by type.")
	shareLoads             = host.Counter(shareGroupMetric+"partitionloadtimems_count", "Share partitions that this broker has loaded as their leader.")
	shareLoadTime          = host.Counter("klamm_share_partition_load_seconds_total", "Time that these loads took.")
	shareDeadLetters       = host.Counter(shareGroupMetric+"deadletterqueuerecordcount_count", "Records written to dead-letter topics.")
	shareDeadLetterErrors  = host.Counter("klamm_share_dead_letter_failures_total", "Times that records were archived because their dead letters could not be written.")
	shareInFlight          = host.Gauge("kafka_server_sharepartitionmetrics_inflightmessagecount", "In-flight records of all share partitions led by this broker.")
	shareLockTimeouts      = host.Counter("kafka_server_sharepartitionmetrics_acquisitionlocktimeout_total", "Records whose acquisition lock expired.")
	shareWrites            = host.Counter("kafka_server_share_coordinator_metrics_write_total", "Writes of share state that this broker has committed as share coordinator.")
	shareWriteTime         = host.Counter("klamm_share_state_write_seconds_total", "Time that these writes took.")
)

func (s *services) emitShares(emit telemetry.Emit) {
	stats := s.shares.Stats()
	emit(shareSessions, float64(stats.Sessions))
	emit(shareSessionPartitions, float64(stats.SessionPartitions))
	emit(shareSessionEvictions, float64(stats.Evictions))
	emit(shareAcknowledgements, float64(stats.Accepted), "ackType", "Accept")
	emit(shareAcknowledgements, float64(stats.Released), "ackType", "Release")
	emit(shareAcknowledgements, float64(stats.Rejected), "ackType", "Reject")
	emit(shareAcknowledgements, float64(stats.Renewed), "ackType", "Renew")
	emit(shareLoads, float64(stats.Loads))
	emit(shareLoadTime, stats.LoadTime.Seconds())
	emit(shareDeadLetters, float64(stats.DeadLetters))
	emit(shareDeadLetterErrors, float64(stats.DeadLetterFailures))
	emit(shareInFlight, float64(stats.InFlight))
	emit(shareLockTimeouts, float64(stats.LockTimeouts))
	emit(shareWrites, float64(stats.Writes))
	emit(shareWriteTime, stats.WriteTime.Seconds())
}
