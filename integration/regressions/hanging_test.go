//go:build integration

package regressions

import (
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/integration/internal/txntest"
	"github.com/klamm/klamm/protocol/batch"
)

const (
	noVerification = "transaction.partition.verification.enable=false"
	lateMetric     = "kafka_server_replicamanager_partitionswithlatetransactionscount"
)

// On three nodes, two leaders must ask the coordinator over the network.
func TestLeaderAbortsRecordsThatNoTransactionIncludes(t *testing.T) {
	t.Parallel()
	nodelog.Expect(t, "ended a hanging transaction")
	skipOnKafka(t)
	w := harness.NewWorld(t, harness.StartCluster(t, 3, noVerification, smallStateTopic))
	w.CreateOn("late", []int32{1}, []int32{2}, []int32{3})
	w.CreateOn("slow", []int32{1}, []int32{2}, []int32{3})
	late, slow := txntest.Start(w, "late", txntest.V1), txntest.Start(w, "slow", txntest.V1)
	late.Send("late", 0, "committed")
	late.Commit()
	late.AwaitState("CompleteCommit")
	for partition := range int32(3) {
		slow.Send("slow", partition, "kept")
		late.Hang("late", partition, "stray")
	}
	txntest.MustHaveCommitted(w, "late", "committed")
	// The same checks have seen the older transaction, which its coordinator has open.
	slow.Commit()
	txntest.MustHaveCommitted(w, "slow", "kept", "kept", "kept")
	late.Send("late", 0, "next")
	late.Commit()
	txntest.MustHaveCommitted(w, "late", "committed", "next")
}

// loseLastBatch removes the last batch of a stopped node's partition, as a power cut may.
func loseLastBatch(t *testing.T, n *harness.Node, topic string) {
	path := n.Segments(topic, 0)[0]
	data, err := os.ReadFile(path)
	var last batch.Batch
	for rest := data; err == nil && len(rest) > 0; {
		last, rest, err = batch.Next(rest)
	}
	if err == nil {
		err = os.Truncate(path, int64(len(data)-len(last)))
	}
	if err != nil || !last.IsControl() {
		t.Fatalf("remove the marker from %s: %v", path, err)
	}
}

func TestLostMarkerIsRepeatedOnlyIfItsOutcomeIsCertain(t *testing.T) {
	t.Parallel()
	skipOnKafka(t)
	// A checkpoint would reveal the cut, and after that unclean election the leader would abort what stays open.
	n := ownNode(t, smallStateTopic, harness.WithMetrics, "replica.high.watermark.checkpoint.interval.ms=3600000")
	w := n.World()
	var unsure *txntest.Producer
	for topic, version := range map[string]txntest.Protocol{"committed": txntest.V2, "aborted": txntest.V2, "unsure": txntest.V1} {
		w.CreateOn(topic, []int32{1})
		p := txntest.Start(w, topic, version)
		if p.Send(topic, 0, "a"); topic == "aborted" {
			p.Abort()
			p.AwaitState("CompleteAbort")
			continue
		}
		p.Commit()
		if p.AwaitState("CompleteCommit"); topic == "unsure" {
			unsure = p
		}
	}
	n.Kill()
	for _, topic := range []string{"committed", "aborted", "unsure"} {
		loseLastBatch(t, n, topic)
	}
	n.Restart()
	txntest.MustHaveCommitted(w, "committed", "a")
	txntest.MustHaveCommitted(w, "aborted")

	// With one epoch for many transactions, the record could also be a late one.
	w.Await("the report", func() bool { return metric(n, lateMetric) == 1 })
	if metric(n, `klamm_transaction_hanging{partition="0",topic="unsure"}`) != 1 || metric(n, "klamm_transactions_resolved_total") != 2 ||
		!strings.Contains(n.Log(), "a hanging transaction holds back") || txntest.LastStableOffset(w, "unsure", 0) != 0 {
		t.Error("want the transaction to stay open, in the metrics and in the log")
	}
	const problem = `klamm_problems{kind="hanging_transaction",severity="error"}`
	if got := metric(n, problem); got != 1 {
		t.Errorf("%s is %v, want 1", problem, got)
	}
	harness.AskAt[*kmsg.WriteTxnMarkersResponse](w, 1, &kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{{
		ProducerID: unsure.ID, ProducerEpoch: unsure.Epoch, Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "unsure", Partitions: []int32{0}}},
	}}})
	w.Await("the end of the report", func() bool { return metric(n, lateMetric) == 0 && metric(n, problem) == 0 })
}
