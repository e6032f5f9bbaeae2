package storage

import (
	"context"
	"errors"
	"iter"
	"maps"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/vfs"
)

// fullLog is a store with one large active segment, which counts the bytes that it reads from that.
type fullLog struct {
	*Log
	t     *testing.T
	mem   *vfs.Mem
	store *Store
	cfg   StoreConfig
	read  atomic.Int64
}

func newFullLog(t *testing.T) *fullLog {
	f := &fullLog{t: t, mem: vfs.NewMem(), cfg: DefaultStoreConfig()}
	f.cfg.VerifyReads, f.cfg.Now = VerifyPreexisting, now
	f.start(formatDirs(t, f.mem, "/a"))
	return f
}

func (f *fullLog) start(dirs []*Dir) {
	f.read.Store(0)
	f.store = openStore(f.t, &interceptedFS{f.mem, func(n int) { f.read.Add(int64(n)) }}, dirs, f.cfg)
	var err error
	f.Log, err = f.store.Create(tp("t", 0), protocol.UUID{7}, nil)
	check(f.t, err)
}

func (f *fullLog) restart() {
	f.mem = f.mem.Kill()
	f.start(openDirs(f.t, f.mem, "/a"))
}

// abort appends transactions of one record.
func (f *fullLog) abort(transactions, size int) {
	for range transactions {
		data := produced{size: size, timestamp: testNow.UnixMilli() + f.LEO(), producer: producerOf(7), txn: true}
		replicate(f.t, f.Log, data.build(f.t), marker(f.t, 7, 0, 0, true))
	}
}

func (f *fullLog) expectSmall(what string) {
	f.t.Helper()
	if read := f.read.Swap(0); read > 128<<10 {
		f.t.Errorf("%s has read %d of %d bytes", what, read, f.Size())
	}
	f.expectSmallIndexes(what)
}

func (f *fullLog) expectSmallIndexes(what string) {
	f.t.Helper()
	s := f.segments[0]
	if heap := cap(s.Offsets.Heap) + cap(s.Times.Heap) + 32*cap(s.Aborted); heap > 1<<10 {
		f.t.Errorf("after %s the indexes take %d bytes of memory", what, heap)
	}
}

func TestALogAtRestCostsLittleWhateverItsSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFullLog(t)
		f.abort(500, 4096)
		committed := f.LEO()
		highWatermarks := maps.All(map[protocol.TopicPartition]int64{tp("t", 0): committed})
		ctx, cancel := context.WithTimeout(t.Context(), maxResumeDelay+10*time.Second)
		defer cancel()
		check(t, f.store.Run(ctx, func() iter.Seq2[protocol.TopicPartition, int64] { return highWatermarks }))
		f.expectSmall("a minute")

		f.abort(2, 10)
		f.restart()
		f.expectSmall("a start after a crash")
		check(t, f.store.Close(1, highWatermarks))
		f.restart()
		f.expectSmall("a clean start")
		f.restart()
		f.expectSmall("a crash without appends")

		unsent, err := f.Read(0, 1, committed, true)
		check(t, err)
		defer unsent.Release()
		check(t, f.TruncateTo(committed))
		f.expectSmall("a truncation")
		if aborted, err := f.searchAborted(0, committed); len(aborted) != 500 || f.LEO() != committed {
			t.Errorf("the log ends at %d, with %d aborts: %v", f.LEO(), len(aborted), err)
		}
	})
}

func TestIndexesBeyondTheirMemoryGetAResumePointAtOnce(t *testing.T) {
	f := newFullLog(t)
	f.abort(200, 4096)
	f.cfg.MaxIndexBytes = 1 << 10
	f.restart()
	f.expectSmallIndexes("a recovery")
	f.abort(200, 4096)
	f.owner.resumes.round(t.Context())
	f.expectSmallIndexes("a round")
}

func TestStartDoesNotWaitForTheSyncOfALongRecovery(t *testing.T) {
	f := newFullLog(t)
	f.abort(longScanBytes>>19+1, 1<<19)
	f.restart()
	if f.flushedTo != 0 || !f.awaitsResumePoint {
		t.Errorf("the log is synced up to offset %d; awaits a resume point: %v", f.flushedTo, f.awaitsResumePoint)
	}
}

// A broker makes these calls for its first metadata, while the store syncs what a crash has left unsynced.
func TestRecoveredLogTakesItsRoleDuringAFlush(t *testing.T) {
	f := newFullLog(t)
	check(t, f.MarkIncomplete())
	f.restart()
	f.syncing.Lock()
	defer f.syncing.Unlock()
	done := make(chan error, 1)
	go func() {
		_, err := f.store.Create(tp("t", 0), f.TopicID(), nil)
		f.StartControl().Follow()
		done <- errors.Join(err, f.MarkIncomplete(), f.StartControl().Lead(nil))
	}()
	select {
	case err := <-done:
		check(t, err)
	case <-time.After(time.Minute):
		t.Error("the calls wait for the flush")
	}
}

func TestDirectoryReportsWhatACrashWouldScan(t *testing.T) {
	f := newFullLog(t)
	expect := func(want int64) {
		t.Helper()
		f.owner.resumes.round(t.Context())
		if got, known := f.store.CrashScanBytes(f.owner); !known || got != want {
			t.Errorf("a crash would scan %d bytes, want %d", got, want)
		}
	}
	f.abort(50, 4096)
	expect(f.Size())
	check(t, f.TakeResumePoint())
	expect(0)
	f.cfg.VerifyReads = VerifyNone
	f.restart()
	if got, known := f.store.CrashScanBytes(f.owner); known {
		t.Errorf("a store that skips nothing estimates %d bytes", got)
	}
}

func TestLogOutsideAStoreResumesBelowItsRecoveryPoint(t *testing.T) {
	f := &fullLog{t: t, mem: vfs.NewMem()}
	opts := LogOptions{Config: DefaultLogConfig(), TopicID: protocol.MetadataTopicID, Resume: true, Now: now}
	open := func() { f.Log = openTest(t, countingFS{f.mem, &f.read}, "/metadata", opts) }
	open()
	for _, shutDown := range []bool{false, true, true, false} {
		f.abort(100, 4096)
		check(t, f.TakeResumePoint())
		opts.RecoveryPoint = f.LEO()
		f.abort(1, 10)
		check(t, f.TakeResumePoint()) // the recovery point does not reach this one
		if shutDown {
			check(t, f.Close())
		}
		end := f.LEO()
		f.mem = f.mem.Crash(nil)
		open()
		f.expectSmall("a start")
		if f.LEO() != end {
			t.Fatalf("the log ends at %d, want %d", f.LEO(), end)
		}
	}
}

func TestDamagedLogOutsideAStoreSealsItsLaterSegments(t *testing.T) {
	f := &fullLog{t: t, mem: vfs.NewMem()}
	opts := LogOptions{Config: DefaultLogConfig(), TopicID: protocol.MetadataTopicID, Resume: true, Now: now}
	f.Log = openTest(t, f.mem, "/metadata", opts)
	f.abort(20, 4096)
	check(t, f.TakeResumePoint())
	opts.RecoveryPoint, f.mem = f.LEO(), f.mem.Kill()
	change(t, f.mem, f.file(0, segment.LogSuffix), func(p []byte) []byte { p[100] ^= 1; return p })
	f.Log = openTest(t, f.mem, "/metadata", opts)
	check(t, segment.RemoveIndexFiles(f.mem, f.path, 0))
	for range 2 {
		f.abort(2, 4096)
		check(t, errors.Join(f.Roll(), f.TakeResumePoint()))
	}
	if !f.segments[1].Sealed {
		t.Error("the intact segment has no index files")
	}
}

func TestResumePointsKeepFewSnapshots(t *testing.T) {
	f := newFullLog(t)
	for range 20 {
		f.abort(1, 10)
		check(t, resume(f.store, f.Log, max(f.LEO()-7, 0)))
	}
	offsets, err := listSnapshots(f.mem, f.path)
	check(t, err)
	if len(offsets) > 4 || offsets[0] > f.LEO()-7 || offsets[0] < f.LEO()/2 {
		t.Errorf("a log that ends at %d has the snapshots %v", f.LEO(), offsets)
	}
}

func TestRecoveryKeepsFewTransactionsInMemory(t *testing.T) {
	const transactions = 3000
	f := newFullLog(t)
	f.abort(transactions, 1)
	for _, highWatermark := range []int64{0, f.LEO() - 3} {
		check(t, f.owner.saveHighWatermarks(map[protocol.TopicPartition]int64{tp("t", 0): highWatermark}))
		f.restart()
		if ended, aborted := len(f.producers.Ended), len(f.segments[0].Aborted); ended+aborted > 1000 {
			t.Errorf("%d ended and %d aborted transactions are in memory", ended, aborted)
		}
		if aborted, err := f.searchAborted(0, f.LEO()); len(aborted) != transactions {
			t.Errorf("%d aborts are indexed: %v", len(aborted), err)
		}
		// An odd high watermark is that of a marker.
		if got := f.LastStableOffset(1001); got > 1000 {
			t.Errorf("the last stable offset %d is beyond an undecided record", got)
		}
		if got, want := f.LastStableOffset(f.LEO()-3), f.LEO()-4; got != want {
			t.Errorf("got the last stable offset %d, want %d", got, want)
		}
	}
}

func TestRecoveryRevivesNoIdleProducersBeyondTheLimit(t *testing.T) {
	const producers = 2000 // one a minute
	f := newFullLog(t)
	for id := range int64(producers) {
		at := testNow.Add(time.Duration(id-producers) * time.Minute)
		replicate(t, f.Log, produced{timestamp: at.UnixMilli(), producer: producerOf(id), txn: id == 0}.build(t))
	}
	// A producer with an old timestamp is recent if it has written after a recent one.
	for id := range int64(50) {
		replicate(t, f.Log, produced{timestamp: 1, producer: producerOf(producers + id)}.build(t))
	}
	f.cfg.MaxProducerStates = 1000
	f.restart()
	if got, want := f.store.ProducerStates(), 1+15+50; got != want || !f.HasOpenTransaction(0) {
		t.Errorf("got %d producers, want %d with an open transaction", got, want)
	}
}

func TestTruncationAtTheLimitForgetsNoKnownProducer(t *testing.T) {
	f := newFullLog(t)
	f.store.producerLimit.max = 30
	replicate(t, f.Log, produced{timestamp: 1, producer: producerOf(100)}.build(t))
	for id := range int64(40) {
		replicate(t, f.Log, produced{producer: producerOf(id)}.build(t))
	}
	check(t, f.TruncateTo(f.LEO()-1))
	if f.producers.ByID[100] == nil {
		t.Error("the producer with an old timestamp is gone")
	}
}

func TestLogWhoseRecordsAreAllDeletedResumes(t *testing.T) {
	f := newFullLog(t)
	for range 100 {
		appendTest(t, f.Log, records(t, 1, 4096), 1)
	}
	check(t, errors.Join(f.AdvanceLogStart(f.LEO()), f.SaveLogStart()))
	appendTest(t, f.Log, record(t, "kept"), 1)
	check(t, resume(f.store, f.Log, f.LEO()-1))
	f.restart()
	f.expectSmall("a start after a crash")
}

func TestRetryFromLongBeforeAResumePointIsADuplicate(t *testing.T) {
	f := newFullLog(t)
	send := func(sequence int32) AppendResult {
		return appendTest(t, f.Log, produced{producer: &batch.Producer{ID: 7, BaseSequence: sequence}}.build(t), 0)
	}
	send(0)
	for filler := records(t, 1, 512<<10); f.Size() < rememberWindow+2<<20; {
		appendTest(t, f.Log, filler, 0)
	}
	send(1)
	check(t, resume(f.store, f.Log, f.LEO()))
	f.restart()
	if r := send(0); !r.Duplicate || r.FirstOffset != 0 {
		t.Errorf("the retry has the result %+v", r)
	}
}
