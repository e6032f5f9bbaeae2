package storage

import (
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/storage/vfs"
)

// newUnsyncedSegments returns a log with unsynced closed segments. Each has one record of a producer of its own.
func newUnsyncedSegments(t *testing.T, segments int) *fullLog {
	f := newFullLog(t)
	for id := range int64(segments) {
		replicate(t, f.Log, transactional(t, id))
		check(t, f.Roll())
	}
	return f
}

func isSegmentSync(op vfs.Op) bool {
	return op.Kind == "sync" && strings.HasSuffix(op.Path, segment.LogSuffix)
}

// The test does the steps of flushOldSegments itself, because the scheduler decides who gets a released mutex first.
func TestDeletionDoesNotWaitForAWholeLongFlush(t *testing.T) {
	const segments = 10
	f := newUnsyncedSegments(t, segments)
	var synced atomic.Int64
	deleted := make(chan error, 1)
	f.mem.SetHook(func(op vfs.Op) error {
		if isSegmentSync(op) && synced.Add(1) == 1 {
			go func() { deleted <- f.store.Delete(tp("t", 0)) }()
			for f.syncing.waiting.Load() == 0 && len(deleted) == 0 {
				runtime.Gosched()
			}
		}
		return nil
	})
	if isDone, err := f.flushUntilContended(segments); isDone || err != nil {
		t.Fatalf("the flush has not released its lock for the deletion: %v", err)
	}
	check(t, <-deleted)
	if err := f.Flush(math.MaxInt64); err == nil || synced.Load() != 1 {
		t.Errorf("the flush has synced %d segments, and then returned %v; want 1 and an error", synced.Load(), err)
	}
	check(t, f.owner.Err())
}

func TestPowerCutDuringALongFlushKeepsTheSyncedSegments(t *testing.T) {
	const segments = 4
	for waiting, want := range map[int32][]int64{0: {0, 3, 4}, 1: {0, 1, 2, 3, 4}} {
		var reached []int64
		for cut := 1; !slices.Contains(reached, segments); cut++ {
			f := newUnsyncedSegments(t, segments)
			f.syncing.waiting.Add(waiting)
			f.mem.CutPowerAt(f.mem.Ops() + cut)
			_ = f.Flush(math.MaxInt64) // the recovery point shows how far it got
			durableTo := f.FlushedTo()
			reached = slices.Compact(append(reached, durableTo))
			f.mem = f.mem.Crash(rand.New(rand.NewPCG(1, uint64(cut))))
			f.start(openDirs(t, f.mem, "/a"))
			if open := int64(len(f.OpenTransactions())); f.LEO() < durableTo || open != f.LEO() {
				t.Fatalf("cut %d: the log ends at %d with %d open transactions, and was synced up to %d", cut, f.LEO(), open, durableTo)
			}
		}
		if !slices.Equal(reached, want) {
			t.Errorf("with %d waiting operations, the recovery points were %v, want %v", waiting, reached, want)
		}
	}
}

func TestUndisturbedLongFlushSyncsEachSegmentOnceAndTheDirectoryTwice(t *testing.T) {
	const segments = 20
	f := newUnsyncedSegments(t, segments)
	path, segmentSyncs, dirSyncs := f.Path(), 0, 0
	f.mem.SetHook(func(op vfs.Op) error {
		if isSegmentSync(op) {
			segmentSyncs++
		} else if op.Kind == "syncdir" && op.Path == path {
			dirSyncs++
		}
		return nil
	})
	check(t, f.Flush(math.MaxInt64))
	if segmentSyncs != segments || dirSyncs != 2 {
		t.Errorf("the flush has synced %d segments, and the directory %d times", segmentSyncs, dirSyncs)
	}
}

func TestLongFlushEndsWhileTheVolumeIsFull(t *testing.T) {
	const segments = 5
	f := newUnsyncedSegments(t, segments)
	f.mem.SetVolume(1)
	check(t, f.Flush(math.MaxInt64))
	if f.FlushedTo() != segments {
		t.Errorf("the log is synced up to offset %d, want %d", f.FlushedTo(), segments)
	}
}

func TestLongFlushReportsTheSyncOfEachFile(t *testing.T) {
	const segments = 4
	f := newFullLog(t)
	check(t, f.FlushAll())
	for range segments {
		f.abort(1, 10) // gives the segment a transaction index
		check(t, f.Roll())
	}
	var synced []string
	reported := 0
	f.mem.SetHook(func(op vfs.Op) error {
		if op.Kind == "sync" || op.Kind == "syncdir" {
			if reported < len(synced) {
				t.Errorf("the flush has not reported the sync of %s", synced[len(synced)-1])
			}
			synced = append(synced, op.Path)
		}
		return nil
	})
	defer f.WatchLongFlush(func() { reported = len(synced) })()
	f.WatchLongFlush(func() { t.Error("a stopped watcher was called") })()
	check(t, f.flushOldSegments())
	if reported != len(synced) || !strings.Contains(strings.Join(synced, " "), segment.TxnIndexSuffix) {
		t.Errorf("the flush has reported %d of the syncs of %q", reported, synced)
	}
}

// An ordinary flush counts as one write, so that a slow disk shows early.
func TestFlushOfOneClosedSegmentReportsNoProgress(t *testing.T) {
	f := newUnsyncedSegments(t, 1)
	defer f.WatchLongFlush(func() { t.Error("the flush has reported progress") })()
	check(t, f.Flush(math.MaxInt64))
	if f.FlushedTo() != 1 {
		t.Errorf("the log is synced up to offset %d", f.FlushedTo())
	}
}
