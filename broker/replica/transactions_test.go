package replica

import (
	"fmt"
	"strings"
	"testing"

	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

func (h *hosted) wantOpenTransactions(want ...string) {
	h.t.Helper()
	var got []string
	for _, open := range h.p().OpenTransactions() {
		got = append(got, fmt.Sprintf("%d inherited=%t interrupted=%t", open.ProducerID, open.Inherited, open.Interrupted))
		if one, ok := h.p().OpenTransaction(open.ProducerID); !ok || one != open {
			h.t.Errorf("the list has %+v, but the producer's transaction is %+v", open, one)
		}
	}
	wantEqual(h.t, "the open transactions", strings.Join(got, ", "), strings.Join(want, ", "))
}

func TestOpenTransactionsSayWhichElectionsTheyHaveSeen(t *testing.T) {
	h := newHosted(t)
	h.write(transactional(7))
	h.elect(1, 1)
	h.wantOpenTransactions("7 inherited=false interrupted=false")
	wantEqual(t, "the lag of the last stable offset", h.p().LastStableOffsetLag(), 1)

	h.elect(2, 2)
	h.wantOpenTransactions()
	_, isOpen := h.p().OpenTransaction(7)
	wantEqual(t, "a follower names a transaction", isOpen, false)
	wantEqual(t, "a follower's lag", h.p().LastStableOffsetLag(), 0)
	if producers, err := h.p().ActiveProducers(); err != nil || len(producers) != 1 || producers[0].ID != 7 {
		t.Errorf("a follower's producers are %+v: %v", producers, err)
	}

	h.elect(1, 1)
	h.wantOpenTransactions("7 inherited=true interrupted=false")
	h.change(func(c *record.PartitionChange) {
		c.Leader, c.UncleanElections = 1, []record.UncleanElection{{LeaderEpoch: 4, From: 1}}
	})
	h.write(transactional(8))
	h.wantOpenTransactions("7 inherited=true interrupted=true", "8 inherited=false interrupted=false")

	h.endTransaction(7, true)
	_, isOpen = h.p().OpenTransaction(7)
	wantEqual(t, "a committed transaction is open", isOpen, false)
	wantEqual(t, "the lag of the last stable offset", h.p().LastStableOffsetLag(), 2)
}

func TestGuardAdmitsATransactionUntilItIsReleased(t *testing.T) {
	h := newHosted(t)
	appendWith := func(id int64, release bool) error {
		guard, err := h.p().GuardTransaction(batch.Producer{ID: id}, false)
		noError(t, err)
		if release {
			h.p().ReleaseGuard(guard)
		}
		_, err = h.p().AppendAsLeader(transactional(id), true, storage.AppendOptions{Guard: guard})
		return err
	}
	noError(t, appendWith(7, false))
	wantError(t, "an append with a released guard", appendWith(8, true), protocol.ErrConcurrentTransactions)
	h.elect(2, 2)
	_, err := h.p().GuardTransaction(batch.Producer{ID: 9}, false)
	wantError(t, "a follower", err, protocol.ErrNotLeaderForPartition)
}

func TestReadCommittedFetchListsAbortedTransactionsAndStopsAtOpenOnes(t *testing.T) {
	h := newHosted(t)
	h.write(timed(1), transactional(7))
	h.endTransaction(7, false)
	h.write(transactional(8))
	req := consumerFetch(0)
	wantEqual(t, "aborted for read_uncommitted", len(h.wantFetch(req, "0-0 1-1 2-2 3-3").AbortedTransactions()), 0)
	req.ReadCommitted = true
	fetched := h.wantFetch(req, "0-0 1-1 2-2")
	wantEqual(t, "aborted", fmt.Sprint(fetched.AbortedTransactions()), "[{7 1}]")
	wantEqual(t, "the last stable offset", fetched.LastStableOffset, 3)
}

func TestRestoredMarkerEndsOnlyItsTransactionInItsEpoch(t *testing.T) {
	h := newHosted(t)
	h.write(transactional(7))
	open, _ := h.p().OpenTransaction(7)
	wantError(t, "a marker of another epoch", h.p().RestoreMarker(1, open.OpenTransaction, marker(7, true)), errStalePosition)
	noError(t, h.p().RestoreMarker(0, open.OpenTransaction, marker(7, true)))
	h.wantOpenTransactions()
	if h.p().RestoreMarker(0, open.OpenTransaction, marker(7, false)) == nil {
		t.Error("the transaction was ended twice")
	}
	h.wantRoles("t-0/1 leader epoch 0 hw 2")
}

func TestCoordinatorAppendsOnlyInItsEpochAndWaitsForTheCommit(t *testing.T) {
	h := newHosted(t)
	h.elect(1, 1, 2)
	appendIn := func(epoch protocol.LeaderEpoch) (Appended, error) {
		return h.p().AppendInEpoch(epoch, timed(1, 2), true, storage.AppendOptions{Coordinator: true})
	}
	_, err := appendIn(0)
	wantError(t, "an append of an earlier epoch", err, protocol.ErrNotLeaderForPartition)
	appended, err := appendIn(1)
	noError(t, err)
	own := consumerFetch(0)
	own.Uncommitted = true
	h.wantFetch(own, "0-1")

	waiter := NewWaiter(1)
	h.p().ParkForCommit(waiter, appended)
	h.fetch(followerFetch(1))
	wantEqual(t, "woken while the last record is uncommitted", isWoken(waiter), false)
	h.fetch(followerFetch(2))
	wantEqual(t, "woken by the commit", isWoken(waiter), true)
	wantEqual(t, "the high watermark", h.manager.HighWatermark(firstTopic, 0), 2)
	wantEqual(t, "the high watermark of an unknown partition", h.manager.HighWatermark(firstTopic, 1), 0)
}
