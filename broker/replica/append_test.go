package replica

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// A leader that is cut off lacks the batches that its successor has acknowledged.
func TestSequenceGapIsRetriableWhileAFollowerIsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watching(t, 1, 2)
		w.log.(*fakeLog).failAppend = protocol.ErrOutOfOrderSequenceNumber
		expect := func(when string, want protocol.Error) {
			t.Helper()
			if _, err := w.AppendAsLeader(nil, true, storage.AppendOptions{}); protocol.CodeOf(err) != want {
				t.Errorf("%s: got %v, want %v", when, err, want)
			}
		}
		time.Sleep(2 * followerSilence)
		expect("while the follower is silent", protocol.ErrNotLeaderForPartition)

		if !w.begin(0) {
			t.Fatal("the follower cannot watch the partition")
		}
		time.Sleep(2 * followerSilence)
		w.watcher.Seen(time.Now())
		expect("after a fetch that did not visit the partition", protocol.ErrOutOfOrderSequenceNumber)

		time.Sleep(2 * followerSilence)
		w.isr.committed = []protocol.NodeID{1}
		expect("after the follower has left the ISR", protocol.ErrOutOfOrderSequenceNumber)
	})
}

// A silent follower that has every record would otherwise stay in the ISR, and the producer would retry forever.
func TestSilentFollowerThatDelaysASequenceErrorLeavesTheISR(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const maxLag = 30 * time.Second
		w := watching(t, 1, 2)
		w.log.(*fakeLog).failAppend = protocol.ErrOutOfOrderSequenceNumber
		sendGap := func() {
			t.Helper()
			if _, err := w.AppendAsLeader(nil, true, storage.AppendOptions{}); protocol.CodeOf(err) != protocol.ErrNotLeaderForPartition {
				t.Fatalf("got %v, want NOT_LEADER_OR_FOLLOWER", err)
			}
		}
		sent := w.fetch(2, 0)
		time.Sleep(2 * followerSilence)
		sendGap()
		if w.watch.Begin(w.watcher, w.Partition, fetchBy(2, 0), sent) {
			t.Error("the follower watches the partition, so its fetches would not be noticed")
		}
		w.fetch(2, 0)
		time.Sleep(2 * maxLag)
		if w.lags(time.Now(), maxLag) {
			t.Error("a follower that has fetched again and has every record lags")
		}

		sendGap()
		if !w.lags(time.Now(), maxLag) {
			t.Error("the silent follower does not lag")
		}
		want, _ := w.nextProposal(time.Now(), maxLag, func(protocol.NodeID) (protocol.BrokerEpoch, bool) { return 1, true })
		if !slices.Equal(want.isr, []protocol.NodeID{1}) {
			t.Errorf("the leader proposes the ISR %v, want [1]", want.isr)
		}
	})
}
