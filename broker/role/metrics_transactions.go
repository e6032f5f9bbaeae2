package role

import (
	"context"
	"time"

	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/telemetry"
)

// transactionsTimeout bounds how long a scrape waits for a busy coordinator.
const transactionsTimeout = time.Second

const (
	markerChannelMetric = "kafka_coordinator_transaction_transactionmarkerchannelmanager_"
	verificationMetric  = "kafka_server_addpartitionstotxnmanager_verification"
	loadTimeMetric      = "kafka_server_transaction_coordinator_metrics_partition_load_time_"
)

var (
	delayedMarkers       = host.Gauge(markerChannelMetric+"unknowndestinationqueuesize", "Transaction markers that wait for a leader or a retry.")
	completionRetries    = host.Gauge(markerChannelMetric+"logappendretryqueuesize", "Transactions whose completion could not be appended yet.")
	longestLoad          = host.Gauge(loadTimeMetric+"max", "Longest load of a partition of __transaction_state, in milliseconds.")
	averageLoad          = host.Gauge(loadTimeMetric+"avg", "Average load of a partition of __transaction_state, in milliseconds.")
	verificationCount    = host.Counter(verificationMetric+"timems_count", "Requests for which a leader asked a transaction coordinator.")
	verificationTime     = host.Counter("klamm_transaction_verification_seconds_total", "Time that these requests waited for it.")
	verificationFailures = host.Counter(verificationMetric+"failurerate_count", "Partitions that a transaction coordinator did not confirm.")
	lateTransactions     = host.Gauge("kafka_server_replicamanager_partitionswithlatetransactionscount", "Partitions led by this broker that have a hanging transaction.")
	stableOffsetLag      = host.Gauge("kafka_cluster_partition_laststableoffsetlag", "Committed records that open transactions hide, for each partition that has some.")
	hangingTransaction   = host.Gauge("klamm_transaction_hanging", "1 for each partition that partitionswithlatetransactionscount counts.")
	resolvedTransactions = host.Counter("klamm_transactions_resolved_total", "Hanging transactions that leaders on this broker have ended.")
	transactionalIDs     = host.Gauge("klamm_transactional_ids", "Transactional IDs that this broker coordinates, by state.")
)

func (s *services) emitTransactions(emit telemetry.Emit) {
	ctx, cancel := context.WithTimeout(context.Background(), transactionsTimeout)
	defer cancel()
	stats := s.transactions.Stats(ctx)
	emit(delayedMarkers, float64(stats.DelayedMarkers))
	emit(completionRetries, float64(stats.CompletionRetries))
	emit(longestLoad, 1000*stats.LongestLoad.Seconds())
	emit(averageLoad, 1000*stats.LoadTime.Seconds()/float64(max(stats.Loads, 1)))
	emit(verificationCount, float64(stats.Verifications))
	emit(verificationTime, stats.VerificationTime.Seconds())
	emit(verificationFailures, float64(stats.VerificationFailures))
	emit(lateTransactions, float64(len(stats.Late)))
	emit(resolvedTransactions, float64(stats.Resolved))
	for _, tp := range stats.Late {
		emit(hangingTransaction, 1, labelsOf(tp)...)
	}
	for state, n := range stats.IDs {
		emit(transactionalIDs, float64(n), "state", state)
	}
	for p := range s.replicas.Partitions() {
		if lag := p.LastStableOffsetLag(); lag > 0 {
			emit(stableOffsetLag, float64(lag), labelsOf(p.TopicPartition())...)
		}
	}
}
