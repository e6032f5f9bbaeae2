package node

import (
	"context"
	"time"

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
	delayedMarkers       = gaugeOf(markerChannelMetric+"unknowndestinationqueuesize", "Transaction markers that wait for a leader or a retry.")
	completionRetries    = gaugeOf(markerChannelMetric+"logappendretryqueuesize", "Transactions whose completion could not be appended yet.")
	longestLoad          = gaugeOf(loadTimeMetric+"max", "Longest load of a partition of __transaction_state, in milliseconds.")
	averageLoad          = gaugeOf(loadTimeMetric+"avg", "Average load of a partition of __transaction_state, in milliseconds.")
	verificationCount    = counterOf(verificationMetric+"timems_count", "Requests for which a leader asked a transaction coordinator.")
	verificationTime     = counterOf("klamm_transaction_verification_seconds_total", "Time that these requests waited for it.")
	verificationFailures = counterOf(verificationMetric+"failurerate_count", "Partitions that a transaction coordinator did not confirm.")
	lateTransactions     = gaugeOf("kafka_server_replicamanager_partitionswithlatetransactionscount", "Partitions led by this broker that have a hanging transaction.")
	stableOffsetLag      = gaugeOf("kafka_cluster_partition_laststableoffsetlag", "Committed records that open transactions hide, for each partition that has some.")
	hangingTransaction   = gaugeOf("klamm_transaction_hanging", "1 for each partition that partitionswithlatetransactionscount counts.")
	resolvedTransactions = counterOf("klamm_transactions_resolved_total", "Hanging transactions that leaders on this broker have ended.")
	transactionalIDs     = gaugeOf("klamm_transactional_ids", "Transactional IDs that this broker coordinates, by state.")
)

func (g *gauges) registerTransactions(m *telemetry.Metrics) {
	g.collect(m, (*brokerHalf).emitTransactions, delayedMarkers, completionRetries, longestLoad, averageLoad, verificationCount, verificationTime, verificationFailures,
		lateTransactions, stableOffsetLag, hangingTransaction, resolvedTransactions, transactionalIDs)
}

func (h *brokerHalf) emitTransactions(emit telemetry.Emit) {
	ctx, cancel := context.WithTimeout(context.Background(), transactionsTimeout)
	defer cancel()
	s := h.transactions.Stats(ctx)
	emit(delayedMarkers, float64(s.DelayedMarkers))
	emit(completionRetries, float64(s.CompletionRetries))
	emit(longestLoad, 1000*s.LongestLoad.Seconds())
	emit(averageLoad, 1000*s.LoadTime.Seconds()/float64(max(s.Loads, 1)))
	emit(verificationCount, float64(s.Verifications))
	emit(verificationTime, s.VerificationTime.Seconds())
	emit(verificationFailures, float64(s.VerificationFailures))
	emit(lateTransactions, float64(len(s.Late)))
	emit(resolvedTransactions, float64(s.Resolved))
	for _, tp := range s.Late {
		emit(hangingTransaction, 1, labelsOf(tp)...)
	}
	for state, n := range s.IDs {
		emit(transactionalIDs, float64(n), "state", state)
	}
	for p := range h.replicas.Partitions() {
		if lag := p.LastStableOffsetLag(); lag > 0 {
			emit(stableOffsetLag, float64(lag), labelsOf(p.TopicPartition())...)
		}
	}
}
