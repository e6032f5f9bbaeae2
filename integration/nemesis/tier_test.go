//go:build integration

package nemesis

import (
	"slices"
	"time"

	"github.com/klamm/klamm/integration/internal/tiertest"
	"github.com/klamm/klamm/internal/remote/objectstore"
)

var _ = register(scenario{
	number: 53, name: "tiered-killed", stated: true, tiered: true,
	does: "leaders are killed while they upload, alone or all at once, and some return with an empty disk",
	run: func(w *world) {
		for round := 0; w.next(time.Second) || round < 3; round++ {
			victim := w.leader(w.anyPartition())
			if round%3 == 2 {
				w.duringUploads(func() { w.kill(w.brokers()...) })
			} else {
				w.duringUploads(func() { w.kill(victim) })
				w.awaitNewLeader(victim)
				w.tiersOn()
			}
			if round%3 == 1 {
				w.wipe(victim)
			}
			w.heal()
			w.awaitWhole()
			w.tiersOn()
		}
		w.mustHaveLogged("replica skips the records that remote storage holds")
	},
})

var _ = register(scenario{
	number: 54, name: "tiered-leader-frozen", tiered: true,
	does: "a leader is frozen while it uploads, and resumes after its successors have uploaded and collected",
	run: func(w *world) {
		for round := 0; w.next(time.Second) || round < 1; round++ {
			victim := w.leader(w.anyPartition())
			w.duringUploads(func() { w.freeze(victim) })
			w.awaitNewLeader(victim)
			w.tiersOn()
			w.rest(time.Duration(w.rand.Int64N(int64(2 * deleteDelay))))
			w.thaw(victim)
			w.awaitWhole()
			w.tiersOn()
		}
	},
})

var _ = register(scenario{
	number: 55, name: "bucket-outage", tiered: true,
	does: "the bucket is down or hangs, while a leader is killed and started again",
	run: func(w *world) {
		for round := 0; w.next(time.Second) || round < 2; round++ {
			w.tiersOn()
			restore := w.bucket.Restart
			if round%2 == 0 {
				w.fault("kill the bucket")
				w.bucket.Stop()
			} else {
				w.fault("freeze the bucket")
				w.bucket.Freeze()
				restore = w.bucket.Thaw
			}
			w.goesOn()
			victim := w.leader(w.anyPartition())
			w.kill(victim)
			w.awaitNewLeader(victim)
			w.goesOn()
			w.start(victim)
			w.awaitWhole()
			w.rest(objectstore.StallTimeout) // so that hanging requests are cancelled and repeated
			w.goesOn()
			w.fault("restore the bucket")
			restore()
		}
		w.mustHaveLogged("remote storage is unavailable")
	},
})

var _ = register(scenario{
	number: 56, name: "tiered-transactions", tiered: true, settings: slices.Concat(txnSettings, shareSettings),
	does: "transactions and a share group run on tiered topics, while brokers are killed and frozen",
	run: func(w *world) {
		txns := w.startTxnLoad(newLateRequests(w.seed, 5, 2*txnTimeout),
			[]txnClient{{"old", 1, lateInVersion1}, {"new", 2, lateInVersion2}}, []txnClient{{"copier", 2, lateInVersion2}})
		w.tier(inputTopic, outputTopic)
		txns.awaitCommits()
		w.tiersOn()
		shares := w.startShareLoad()
		for round := 0; w.next(2*time.Second) || round < 1; round++ {
			txns.breakBroker()
			w.heal()
			txns.awaitStable()
			w.awaitWhole()
			txns.awaitCommits()
		}
		for _, finding := range shares.finish() {
			w.T.Error(finding)
		}
		report := txns.finish()
		if w.failOn(report.Findings); report.Aborted == 0 {
			w.T.Error("the run had no aborts; give it a longer -duration")
		}
	},
})

// duringUploads injects a fault as soon as the bucket has a segment that no manifest lists yet. The
// bucket is frozen meanwhile, so that the requests in flight take effect after the fault.
func (w *world) duringUploads(fault func()) {
	w.T.Helper()
	w.Await("an upload without its commit", func() bool { return w.uploading(w.anyPartition()) })
	w.bucket.Freeze()
	defer w.bucket.Thaw()
	fault()
}

// tiersOn waits until every partition has taken more records, and its leader has offloaded them.
func (w *world) tiersOn() {
	w.T.Helper()
	w.goesOn()
	client := w.NewClient() // without cached leaders
	defer client.Close()
	tiertest.AwaitRemote(w.T, client, topic)
}
