package storage

import (
	"testing"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/vfs"
)

// guarded is a log with transactional producer 7.
type guarded struct {
	t *testing.T
	*Log
}

func newGuarded(t *testing.T) guarded {
	fs := vfs.NewMem()
	check(t, fs.Mkdir("/t-0"))
	l := guarded{t, openTest(t, fs, "/t-0", smallOptions())}
	appendTest(t, l.Log, record(t, "plain"), 0)
	return l
}

func (l guarded) guard(epoch int16, sequence int32, epochBump bool) TxnGuard {
	g, err := l.GuardTransaction(batch.Producer{ID: 7, Epoch: epoch, BaseSequence: sequence}, epochBump)
	check(l.t, err)
	return g
}

func (l guarded) append(data []byte, opts AppendOptions, want protocol.Error) {
	l.t.Helper()
	if _, err := l.AppendAsLeader(data, 0, opts); protocol.CodeOf(err) != want {
		l.t.Errorf("got %v, want %v", err, want)
	}
}

func (l guarded) write(epoch int16, sequence int32, g TxnGuard, want protocol.Error) {
	l.t.Helper()
	l.append(produced{txn: true, producer: &batch.Producer{ID: 7, Epoch: epoch, BaseSequence: sequence}}.build(l.t), AppendOptions{Guard: g}, want)
}

func (l guarded) end(epoch int16, opts AppendOptions, want protocol.Error) {
	l.t.Helper()
	opts.Coordinator = true
	l.append(marker(l.t, 7, epoch, 0, true), opts, want)
}

func TestMarkerInvalidatesAGuard(t *testing.T) {
	l := newGuarded(t)
	verified := l.guard(0, 0, false)
	l.end(0, AppendOptions{}, protocol.None)
	next := l.guard(0, 0, false)
	l.write(0, 0, verified, protocol.ErrConcurrentTransactions)
	l.write(0, 0, next, protocol.None)
	ongoing := l.guard(0, 1, false)
	if ongoing.NeedsVerification() {
		t.Error("an open transaction needs no verification")
	}
	l.end(0, AppendOptions{}, protocol.None)
	l.write(0, 1, ongoing, protocol.ErrConcurrentTransactions)
	l.write(0, 1, TxnGuard{}, protocol.ErrInvalidTxnState)
}

func TestGuardOfTheNextEpochSurvivesThePreviousMarker(t *testing.T) {
	l := newGuarded(t)
	l.write(0, 0, l.guard(0, 0, true), protocol.None)
	next := l.guard(1, 0, true)
	if !next.NeedsVerification() {
		t.Error("the open transaction of another epoch must not admit the batch")
	}
	l.end(1, AppendOptions{EpochBump: true}, protocol.None)
	l.write(1, 0, next, protocol.None)
	l.end(1, AppendOptions{EpochBump: true}, protocol.ErrInvalidProducerEpoch) // a late copy
	l.end(2, AppendOptions{EpochBump: true}, protocol.None)
	l.end(2, AppendOptions{EpochBump: true}, protocol.None) // a retry
}

func TestBatchCannotOvertakeOneThatAwaitsVerification(t *testing.T) {
	l := newGuarded(t)
	l.guard(0, 3, false)
	l.write(0, 4, l.guard(0, 4, false), protocol.ErrOutOfOrderSequenceNumber)
	l.write(0, 3, l.guard(0, 3, false), protocol.None)
}

func TestRefusedVerificationsLeaveNoState(t *testing.T) {
	l := newGuarded(t)
	l.ReleaseGuard(l.guard(0, 0, false))
	if n := len(l.producers.Verifications); n != 0 {
		t.Errorf("%d verifications are left", n)
	}
}

func TestProducerLimitCoversVerificationsAndEmptyMarkers(t *testing.T) {
	l := newGuarded(t)
	l.opts.producerLimit = &producerLimit{max: 1}
	admitted := l.guard(0, 0, false)
	for id := range int64(reservedProducers - 1) {
		l.append(marker(t, 100+id, 0, 0, true), AppendOptions{Coordinator: true}, protocol.None)
	}
	l.append(marker(t, 8, 0, 0, true), AppendOptions{Coordinator: true}, protocol.ErrThrottlingQuotaExceeded)
	if _, err := l.GuardTransaction(batch.Producer{ID: 8}, false); protocol.CodeOf(err) != protocol.ErrThrottlingQuotaExceeded {
		t.Errorf("a new producer's verification: %v", err)
	}
	l.write(0, 0, admitted, protocol.None)
	l.end(0, AppendOptions{}, protocol.None)
}

func TestConditionalMarkerSparesLaterRecords(t *testing.T) {
	l := newGuarded(t)
	l.write(0, 0, l.guard(0, 0, false), protocol.None)
	seen := l.OpenTransactions()[0]
	l.write(0, 1, l.guard(0, 1, false), protocol.None)
	l.end(0, AppendOptions{Ends: &seen}, protocol.ErrConcurrentTransactions)
	l.end(0, AppendOptions{Ends: &l.OpenTransactions()[0]}, protocol.None)
	l.end(0, AppendOptions{Ends: &seen}, protocol.ErrConcurrentTransactions)
}

func TestOpenTransactionOfAProducerEndsWithItsMarker(t *testing.T) {
	l := openTest(t, vfs.NewMem(), "/t-0", smallOptions())
	_, err := l.AppendAsLeader(produced{records: 2, producer: producerOf(7), txn: true}.build(t), 0, AppendOptions{Verified: true})
	check(t, err)
	open, isOpen := l.OpenTransaction(7)
	if _, other := l.OpenTransaction(8); !isOpen || other || open != (OpenTransaction{ProducerID: 7, CoordinatorEpoch: -1, LastOffset: 1}) {
		t.Errorf("the transaction is %+v, %t; another producer has one: %t", open, isOpen, other)
	}
	_, err = l.AppendAsLeader(marker(t, 7, 0, 0, false), 0, AppendOptions{Coordinator: true})
	check(t, err)
	_, isOpen = l.OpenTransaction(7)
	expectEqual(t, "open after its marker", isOpen, false)
}
