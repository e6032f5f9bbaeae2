//go:build integration

package nemesis

import (
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/integration/nemesis/history"
)

// stableWithin is how long after healing the last stable offset may stay behind.
const stableWithin = txnTimeout + 10*time.Second

var txnSettings = []string{"transaction.state.log.num.partitions=4"}

// Only version 2 of the protocol defends against a late EndTxn or TxnOffsetCommit,
// because it gives each transaction its own epoch (KIP-890).
var (
	lateInVersion1 = []kmsg.Key{kmsg.Produce}
	lateInVersion2 = []kmsg.Key{kmsg.Produce, kmsg.EndTxn, kmsg.TxnOffsetCommit}
)

var _ = register(scenario{
	number: 23, name: "transactions", stated: true, settings: txnSettings,
	does: "transactions meet late requests, paused and fenced producers, and killed and frozen coordinators and leaders",
	run: func(w *world) {
		l := w.startTxnLoad(newLateRequests(w.seed, 5, 2*txnTimeout),
			[]txnClient{{"old-a", 1, lateInVersion1}, {"old-b", 1, lateInVersion1}, {"new-a", 2, lateInVersion2}, {"new-b", 2, lateInVersion2}},
			[]txnClient{{"old-copier", 1, lateInVersion1}, {"new-copier", 2, lateInVersion2}})
		l.awaitCommits()
		for w.next(2 * time.Second) {
			l.breakBroker()
			w.heal()
			l.awaitStable()
			w.awaitWhole()
			w.AwaitISR("__transaction_state", w.replicas...)
			l.awaitCommits()
		}
		report := l.finish()
		w.failOn(report.Findings)
		if report.Aborted == 0 || report.Copies == 0 || l.late.delayed[kmsg.Produce] == 0 || l.late.replayed[kmsg.EndTxn] == 0 {
			w.T.Error("the run had no aborts, copies or late requests; give it a longer -duration")
		}
	},
})

// A late commit makes the next transaction's records visible, although its producer
// aborts it. A late abort removes its first records, and the producer commits the others.
var _ = register(scenario{
	number: 108, name: "control-late-end-txn", stated: true, settings: txnSettings, atLeast: 45 * time.Second,
	does: "EndTxn requests of the old protocol arrive late and end later transactions, as on Kafka (KAFKA-17754)",
	run: func(w *world) {
		late := []kmsg.Key{kmsg.EndTxn}
		l := w.startTxnLoad(newLateRequests(w.seed, 70, time.Second),
			[]txnClient{{"old-a", 1, late}, {"old-b", 1, late}, {"old-c", 1, late}, {"old-d", 1, late}},
			[]txnClient{{"new-copier", 2, nil}})
		w.rest(time.Until(w.until))
		report := l.finish()
		for _, anomaly := range []history.Anomaly{history.Aborted, history.Lost, history.Torn} {
			at := slices.IndexFunc(report.Findings, func(f history.Finding) bool { return f.Anomaly == anomaly })
			if at < 0 {
				w.T.Errorf("the checker found no %s", anomaly)
				continue
			}
			w.T.Logf("for example %v", report.Findings[at])
		}
	},
})

// breakBroker kills or freezes a coordinator or a leader, or kills all brokers, and lets
// the load run without them for a while.
func (l *txnLoad) breakBroker() {
	w := l.w
	w.T.Helper()
	var victim int32
	switch w.rand.IntN(4) {
	case 0:
		victim = w.Leader([]string{inputTopic, outputTopic}[w.rand.IntN(2)])
	case 1:
		victim = w.coordinator(groupCoordinator, copierGroup)
	default:
		victim = w.coordinator(txnCoordinator, l.ids[w.rand.IntN(len(l.ids))])
	}
	switch fault := w.rand.IntN(10); {
	case fault == 0:
		w.kill(w.brokers()...)
	case fault < 6:
		w.kill(victim)
	default:
		w.freeze(victim)
	}
	w.rest(time.Duration(w.rand.Int64N(int64(2 * session))))
}

// The key types of FindCoordinator.
const (
	groupCoordinator int8 = 0
	txnCoordinator   int8 = 1
)

func (w *world) coordinator(keyType int8, key string) (id int32) {
	w.T.Helper()
	req := &kmsg.FindCoordinatorRequest{CoordinatorType: keyType, CoordinatorKeys: []string{key}}
	w.Await("a coordinator of "+key, func() bool {
		found := harness.Ask[*kmsg.FindCoordinatorResponse](w.World, req).Coordinators[0]
		id = found.NodeID
		return found.ErrorCode == 0
	})
	return id
}

// awaitCommits waits until every client has committed another transaction.
func (l *txnLoad) awaitCommits() {
	l.w.T.Helper()
	began, before := time.Now(), l.committed()
	for _, id := range l.ids {
		l.w.Await("a commit of "+id, func() bool { return l.committed()[id] > before[id] })
	}
	l.w.T.Logf("all clients have committed again after %v", time.Since(began).Round(time.Millisecond))
}

// The isolation levels of ListOffsets.
const (
	highWatermarks    int8 = 0
	lastStableOffsets int8 = 1
)

// txnEnds returns the ends of both topics at an isolation level.
func (w *world) txnEnds(isolation int8) txnOffsets {
	w.T.Helper()
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID, req.IsolationLevel = -1, isolation
	for _, name := range []string{inputTopic, outputTopic} {
		req.Topics = append(req.Topics, requests.ListOffsets(name, requests.Latest, requests.Partitions(txnPartitions)...).Topics...)
	}
	ends := txnOffsets{}
	w.Await("the ends of the transactional topics", func() bool {
		resp, err := w.Client.Request(w.Within(), req)
		if err != nil {
			return false
		}
		for _, t := range resp.(*kmsg.ListOffsetsResponse).Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode == 0 {
					ends[txnPartition{t.Topic, p.Partition}] = p.Offset
				}
			}
		}
		return len(ends) == 2*txnPartitions
	})
	return ends
}

// awaitStable requires the last stable offsets to reach the present ends of the logs in time.
func (l *txnLoad) awaitStable() {
	w := l.w
	w.T.Helper()
	began, ends := time.Now(), w.txnEnds(highWatermarks)
	for ; ; w.rest(w.Pause) {
		asked := time.Since(began)
		stable := w.txnEnds(lastStableOffsets)
		if stable.reach(ends) {
			w.T.Logf("the last stable offsets reached the log ends after %v", asked.Round(time.Millisecond))
			return
		}
		if asked > stableWithin {
			w.T.Fatalf("a transaction hangs: after %v the last stable offsets are %v, and the logs ended at %v", asked, stable, ends)
		}
	}
}

// finish stops the clients of a healed cluster, reads both topics and checks the history.
func (l *txnLoad) finish() *history.TxnReport {
	w := l.w
	w.T.Helper()
	l.producers.end()
	l.late.stop()
	l.awaitStable() // the producers have left transactions open
	ends := w.txnEnds(lastStableOffsets)
	// If copies are missing, the checker names them.
	for last := time.Now().Add(w.Patience); time.Now().Before(last); w.rest(w.Pause) {
		if l.follower.reached(ends) && l.follower.copiesOutstanding() <= 0 {
			break
		}
	}
	l.copiers.end()
	l.awaitStable()

	ends = w.txnEnds(highWatermarks)
	w.Await("the consumer to reach the ends", func() bool { return l.follower.reached(ends) })
	l.consumer.end()
	w.beforeFinalRead(inputTopic, outputTopic)
	final, ctx := w.newCommittedReader(history.Final), w.Within()
	defer final.client.Close()
	for !final.reached(ends) {
		if final.poll(ctx); ctx.Err() != nil {
			w.T.Fatalf("the last reading is at %v of %v", final.next, ends)
		}
	}

	report := history.CheckTransactions(w.txnHistory.Events())
	w.T.Log(report)
	for _, key := range lateInVersion2 {
		w.T.Logf("%s: %d requests delayed, %d replayed", key.Name(), l.late.delayed[key], l.late.replayed[key])
	}
	for _, failure := range slices.Sorted(maps.Keys(l.failures)) {
		w.T.Logf("%d times: %s", l.failures[failure], failure)
	}
	return report
}
