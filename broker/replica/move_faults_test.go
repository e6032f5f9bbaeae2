package replica

import (
	"fmt"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// startMove appends six records in two batches, and starts a move to the second directory.
func startMove(t *testing.T) *moving {
	w := newMoving(t)
	w.append(3)
	w.append(3)
	w.check(w.moveTo("/data9"))
	return w
}

func (w *moving) wantStep(wantAgain bool, wantDelay time.Duration, wantFutures int) {
	w.t.Helper()
	again, delay := w.manager.stepMove(w.p, new([]byte))
	if futures := len(w.store.Futures()); again != wantAgain || delay != wantDelay || futures != wantFutures {
		w.t.Errorf("another step is due: %t, after %v, with %d futures", again, delay, futures)
	}
}

func (w *moving) failWrites(err error) {
	w.fs.(*vfs.Mem).SetHook(func(op vfs.Op) error {
		if op.Kind == "write" {
			return err
		}
		return nil
	})
}

func TestMoveIsRetriedWhileItsDestinationIsFull(t *testing.T) {
	w := startMove(t)
	w.failWrites(syscall.ENOSPC)
	w.wantStep(true, moveRetry, 1)
	w.wantStep(true, moveRetry, 1)
}

func TestMoveIsCancelledIfItsDestinationFails(t *testing.T) {
	w := startMove(t)
	w.failWrites(syscall.EIO)
	w.wantStep(false, 0, 0)
	wantEqual(t, "the replica works", w.works(1), true)
}

func TestMoveStopsIfItsSourceFails(t *testing.T) {
	w := startMove(t)
	w.store.Dirs()[0].Fail(errDisk)
	w.wantStep(false, 0, 1)
}

func TestMoveOfADamagedLogIsCancelledIfNothingCanRepairIt(t *testing.T) {
	w := startMove(t)
	file, err := w.fs.OpenWrite("/data8/t1-0/00000000000000000000.log")
	w.check(err)
	_, err = file.WriteAt([]byte{0xff}, 70)
	w.check(err)
	w.wantStep(false, 0, 0)
}

func TestCordonedDirectoryTakesNoMove(t *testing.T) {
	w := newMoving(t)
	w.store.Dirs()[1].SetCordoned(true)
	wantError(t, "the move", w.moveTo("/data9"), protocol.ErrInvalidReplicaAssignment)
}

// finishMove completes a move, and returns the new log.
func (w *moving) finishMove() *storage.Log {
	w.t.Helper()
	w.steps()
	w.report()
	w.steps()
	wantEqual(w.t, "the directory", w.dir(), "/data9")
	return w.p.log.local()
}

func TestMovedLogBeginsInsideABatchLikeItsSource(t *testing.T) {
	w := startMove(t)
	w.check(w.p.Expire(0, 4))
	want := w.records(w.p.log)
	moved := w.finishMove()
	wantEqual(t, "the log start offset", moved.LogStartOffset(), 4)
	wantEqual(t, "the records", string(w.records(moved)), string(want))
}

func TestMovedLogKeepsItsRemoteRecordsAndTakesNewConfigs(t *testing.T) {
	w := startMove(t)
	config := *w.p.Config()
	config.Log.Tiered = true
	w.p.setConfig(&config)
	w.manager.cfg.Store.Configure(movingTP, &config)
	source := w.p.log.local()
	w.check(source.Roll())
	w.append(2)
	w.check(source.Offload(6, 0))
	moved := w.finishMove()
	wantEqual(t, "the offsets", [3]int64{moved.LogStartOffset(), moved.LocalLogStartOffset(), moved.LEO()}, [3]int64{0, 6, 8})
	wantEqual(t, "tiered", moved.Config().Tiered, true)
}

func TestMoveOfAReplicaThatHasGoneReplacesNothing(t *testing.T) {
	for _, role := range []role{roleNone, roleDeleted} {
		mv := &move{}
		p := &Partition{role: role, move: mv}
		copied, err := p.finishMove(mv, nil, func() error {
			t.Errorf("the log is replaced in the role %v", role)
			return nil
		})
		if copied != 0 || err != nil {
			t.Errorf("in the role %v, %d bytes are copied: %v", role, copied, err)
		}
	}
}

func TestMoveWaitsForTheRepairOfASuspectedGapThatItHasYetToCopy(t *testing.T) {
	w := startMove(t)
	log := w.p.log.local()
	log.SetOnlyReplica(false)
	log.SkipTo(8)
	w.check(log.TruncateTo(7)) // The log cannot tell why it lacks offset 6.
	w.append(3)
	wantEqual(t, "the damage", fmt.Sprint(log.Damage()), "[{6 7 true}]")

	w.wantStep(true, moveRetry, 1)
	future, _ := w.store.Future(movingTP)
	wantEqual(t, "the end of the future replica", future.LEO(), 0)
}

func TestFailingMoveIsReportedUntilItAdvances(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, tasks := startMove(t), new(failure.Board)
		w.manager.mover.cfg.Tasks = tasks
		w.failWrites(syscall.ENOSPC)
		go func() { _ = w.manager.RunMoves(t.Context()) }() // it returns nil
		time.Sleep(time.Minute)
		if stalls := tasks.Stalls(); len(stalls) != 1 || stalls[0].Topic != w.p.tp.Topic {
			t.Errorf("the stalled tasks are %v", stalls)
		}
		w.failWrites(nil)
		time.Sleep(time.Minute)
		if stalls := tasks.Stalls(); len(stalls) != 0 {
			t.Errorf("with space, the stalled tasks are %v", stalls)
		}
	})
}
