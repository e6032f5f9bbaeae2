package storage

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/internal/damage"
	"github.com/klamm/klamm/storage/vfs"
)

var resumeSeeds = flag.Uint64("resume-seeds", 6, "number of random histories with resume points")

// newResumingLog returns a log whose indexes soon exceed what stays on the heap.
func newResumingLog(t *testing.T) *compactedLog {
	c := newCompactedLog(t)
	c.verification = VerifyPreexisting
	c.configure(func(cfg *LogConfig) {
		cfg.SegmentBytes, cfg.IndexIntervalBytes, cfg.Compaction.Enabled = 12<<10, 50, false
	})
	return c
}

// resume takes a resume point and writes the checkpoints, as a running store does.
func resume(s *Store, l *Log, highWatermark int64) error {
	if err := l.TakeResumePoint(); err != nil {
		return err
	}
	if err := s.checkpointResumePoints(l.owner); err != nil {
		return err
	}
	return l.owner.saveHighWatermarks(map[protocol.TopicPartition]int64{l.opts.partition: highWatermark})
}

// copyAtRandom appends as a follower does, which works after any truncation.
func (c *compactedLog) copyAtRandom(rng *rand.Rand, batches int) error {
	for range batches {
		c.clock = c.clock.Add(time.Duration(rng.IntN(100)-35) * time.Millisecond)
		p := &batch.Producer{ID: rng.Int64N(4), BaseSequence: int32(c.LEO())}
		b := batch.Batch(produced{size: 20, timestamp: c.clock.UnixMilli(), producer: p, txn: p.ID > 0}.build(c.t))
		if c.HasOpenTransaction(p.ID) {
			b = marker(c.t, p.ID, 0, 0, rng.IntN(3) > 0)
		}
		if rng.IntN(20) == 0 {
			c.epoch++
		}
		b.SetBaseOffset(c.LEO())
		b.SetLeaderEpoch(int32(c.epoch))
		if _, err := c.AppendAsFollower(b); err != nil {
			return err
		}
	}
	return nil
}

func isDerived(path string) bool {
	return strings.Contains(path, "index") || fileKind(path) == segment.SnapshotSuffix
}

// expectStateOfItsBatches compares a log with one that has derived everything from the same segments.
func (c *compactedLog) expectStateOfItsBatches(when string) {
	c.t.Helper()
	mem := c.mem.Kill()
	for path := range filesIn(c.t, mem, "/a/t-0") {
		if isDerived(path) {
			check(c.t, mem.Remove(path))
		}
	}
	whole := c.restartedOn(mem)
	batches := all(c.t, whole.Log, 0)
	describe := func(c *compactedLog) map[string]string {
		// Kafka believes the transaction index, so it must be right before any audit.
		aborted, err := c.searchAborted(0, c.LEO())
		state := map[string]string{"aborted": fmt.Sprint(aborted, err), "open": fmt.Sprint(c.LastStableOffset(c.LEO()))}
		for _, name := range []string{"fetch", "time", "epochs"} {
			state[name] = fmt.Sprint(queries[name](c, batches))
		}
		for id, p := range c.producers.ByID {
			state[fmt.Sprint("producer ", id)] = fmt.Sprint(p.LastSequence(), p.TxnFirstOffset)
		}
		return state
	}
	got := describe(c)
	for name, want := range describe(whole) {
		if got[name] != want {
			c.t.Fatalf("%s, %s:\n got %v\nwant %v", when, name, got[name], want)
		}
	}
}

func TestResumePointsChangeNoResult(t *testing.T) {
	resumed := 0
	for seed := range *resumeSeeds {
		c, rng := newResumingLog(t), rand.New(rand.NewPCG(seed, 1))
		check(t, errors.Join(c.copyAtRandom(rng, 1), c.Flush(1))) // makes the directory durable
		nearEnd := func() int64 { return max(c.LEO()-rng.Int64N(1<<rng.IntN(7)), 0) }
		for step := range 24 {
			check(t, c.copyAtRandom(rng, rng.IntN(3)*rng.IntN(20)))
			action := rng.IntN(9)
			switch action {
			case 0:
				check(t, c.TruncateTo(nearEnd()))
			case 1:
				closeStore(t, c.store, 1)
				c = c.restartedOn(c.mem.Crash(nil))
			case 2:
				c = c.restartedOn(c.mem.Kill())
			case 3:
				c = c.restartedOn(c.mem.Crash(rng))
				check(t, c.MarkComplete())
			case 4:
				check(t, errors.Join(c.Flush(c.LEO()), c.store.checkpointRecoveryPoints(c.owner)))
			default:
				check(t, resume(c.store, c.Log, nearEnd()))
			}
			if action < 4 {
				c.expectStateOfItsBatches(fmt.Sprintf("seed %d, step %d, action %d", seed, step, action))
			}
			if c.damage.resumedAt > 0 {
				resumed++
			}
		}
	}
	if resumed == 0 {
		t.Error("no start has resumed")
	}
}

func TestPowerCutAtEveryStepOfAResumePoint(t *testing.T) {
	for cut := 1; ; cut++ {
		c, rng := newResumingLog(t), rand.New(rand.NewPCG(1, 1))
		check(t, errors.Join(c.copyAtRandom(rng, 25), resume(c.store, c.Log, 25)))
		c.mem.CutPowerAt(c.mem.Ops() + cut)
		grow := func() error { return c.copyAtRandom(rng, 5) }
		point := func() error { return resume(c.store, c.Log, c.LEO()-2) }
		var err error
		var synced int64
		for _, step := range []func() error{
			grow, point,
			func() error { synced = 27; return c.TruncateTo(27) },
			grow, point, c.Roll, grow, point,
			func() error { return c.store.Close(1, nil) },
		} {
			synced = c.FlushedTo()
			if err = step(); err != nil {
				break
			}
		}
		for name, mem := range map[string]*vfs.Mem{"kill": c.mem.Kill(), "synced only": c.mem.Crash(nil), "random": c.mem.Crash(rng)} {
			when, next := fmt.Sprintf("cut %d, %s", cut, name), c.restartedOn(mem)
			// Only the loss of a whole batch before another makes a log incomplete. No file may claim unsynced records.
			if next.LEO() < synced || len(next.Damage()) > 0 || next.Incomplete() && !next.Recovery().Cut {
				t.Fatalf("%s: the log ends at %d of %d synced, with the damage %v; incomplete: %t", when, next.LEO(), synced, next.Damage(), next.Incomplete())
			}
			next.expectStateOfItsBatches(when)
		}
		if err == nil {
			return
		}
	}
}

func TestSnapshotOfAResumePointFollowsTheSyncOfItsRecords(t *testing.T) {
	c := newResumingLog(t)
	check(t, c.copyAtRandom(rand.New(rand.NewPCG(1, 1)), 20))
	var synced []string
	c.mem.SetHook(func(op vfs.Op) error {
		if op.Kind == "sync" {
			_, suffix, _ := strings.Cut(filepath.Base(op.Path), ".")
			synced = append(synced, suffix)
		}
		return nil
	})
	check(t, c.TakeResumePoint())
	before := synced[:slices.Index(synced, "snapshot.tmp")]
	for _, suffix := range []string{"log", "index.open.deleted", "timeindex.open.deleted", "txnindex.open.deleted"} {
		if !slices.Contains(before, suffix) {
			t.Errorf("the %s is not synced before the snapshot: %q", suffix, synced)
		}
	}
}

func TestDamageOnEachSideOfAResumePointCostsNoOtherRecord(t *testing.T) {
	const highWatermark, point, end = 30, 40, 50
	for _, damaged := range []int64{0, 10, highWatermark - 1, 35, 45} {
		c, rng := newResumingLog(t), rand.New(rand.NewPCG(1, 1))
		check(t, errors.Join(c.copyAtRandom(rng, point), resume(c.store, c.Log, highWatermark), c.copyAtRandom(rng, end-point)))
		s, err := c.Read(damaged, 1, end, true)
		check(t, err)
		s.Release()
		mem := c.mem.Kill()
		change(t, mem, c.file(0, segment.LogSuffix), func(p []byte) []byte { p[s.read.End()-2] ^= 1; return p })
		c = c.restartedOn(mem)
		if damaged >= highWatermark && len(c.Damage()) == 0 {
			t.Errorf("offset %d: an election would not know of the damage", damaged)
		}
		if s, err := c.Read(damaged, 1, end, true); err == nil {
			t.Errorf("offset %d: %d damaged bytes are served", damaged, s.Size())
		}
		c.store.cfg.ScrubBytesPerSecond = 1 << 40
		(&scrubber{store: c.store, dir: c.owner}).scrubResumed(t.Context())
		if got := c.Damage(); c.LEO() != end || !slices.Equal(got, []DamagedRange{{From: damaged, To: damaged + 1}}) {
			t.Errorf("offset %d: the log ends at %d, with the damage %v", damaged, c.LEO(), got)
		}
	}
}

func TestResumePointOfASegmentThatWasSealedSinceIsUsedUnlessTheSegmentEndsEarly(t *testing.T) {
	const point, sealedEnd, end = 40, 50, 55
	for _, endsEarly := range []bool{false, true} {
		c, rng := newResumingLog(t), rand.New(rand.NewPCG(1, 1))
		check(t, errors.Join(c.copyAtRandom(rng, point), resume(c.store, c.Log, point), c.copyAtRandom(rng, sealedEnd-point)))
		last, err := c.Read(sealedEnd-1, 1, sealedEnd, true)
		check(t, err)
		last.Release()
		check(t, errors.Join(c.Roll(), c.flushClosed(), c.copyAtRandom(rng, end-sealedEnd)))
		mem, want := c.mem.Kill(), int64(point)
		if endsEarly {
			change(t, mem, c.file(0, segment.LogSuffix), func(p []byte) []byte { return p[:last.read.Position] })
			want = 0
		}
		if c = c.restartedOn(mem); c.damage.resumedAt != want {
			t.Errorf("the segment ends early (%t), and recovery resumes at %d, want %d", endsEarly, c.damage.resumedAt, want)
		}
	}
}

func TestOpenIndexesThatAreRemovedAreRebuilt(t *testing.T) {
	for name, next := range map[string]func(*compactedLog){
		"reads":        func(*compactedLog) {},
		"resume point": func(c *compactedLog) { check(t, c.TakeResumePoint()) },
		"roll":         func(c *compactedLog) { check(t, errors.Join(c.Roll(), c.flushClosed())) },
		"truncation":   func(c *compactedLog) { check(t, c.TruncateTo(10)) },
		"shutdown":     func(c *compactedLog) { closeStore(t, c.store, 1); *c = *c.restartedOn(c.mem.Kill()) },
		"crash":        func(c *compactedLog) { *c = *c.restartedOn(c.mem.Kill()) },
	} {
		for _, suffix := range segment.IndexSuffixes {
			c, rng := newResumingLog(t), rand.New(rand.NewPCG(1, 1))
			check(t, errors.Join(c.copyAtRandom(rng, 50), resume(c.store, c.Log, 50), c.copyAtRandom(rng, 5)))
			check(t, c.mem.Remove(c.file(0, suffix+segment.OpenSuffix)))
			next(c)
			if name == "reads" || name == "crash" { // only a reader notices a missing transaction index
				consumeCommitted(t, c.Log)
			}
			c.expectStateOfItsBatches(name + " without the " + suffix)
			if name == "roll" && !c.segments[0].Sealed {
				t.Errorf("the segment without the %s is not sealed", suffix)
			}
		}
	}
}

func TestResumePointThatAStartHasPassedOverIsNotUsedLater(t *testing.T) {
	c := newResumingLog(t)
	for range 10 {
		c.put("a=1")
	}
	check(t, resume(c.store, c.Log, c.LEO()))
	c.putInTxn(1, "b=aborted")
	c.endTxn(1, true)
	check(t, c.TakeResumePoint()) // without its checkpoint
	c = c.restartedOn(c.mem.Kill())
	check(t, errors.Join(c.Flush(c.LEO()), c.store.checkpointRecoveryPoints(c.owner)))
	c.restartedOn(c.mem.Crash(nil)).expectStateOfItsBatches("after the second crash")
}

func TestDamagedSegmentWithoutItsIndexHoldsUpNoOther(t *testing.T) {
	c, rng := newResumingLog(t), rand.New(rand.NewPCG(1, 1))
	check(t, errors.Join(c.copyAtRandom(rng, 30), c.TakeResumePoint()))
	put(&c.damage.ranges, c.segments[0], []damage.Range{{From: 0, To: 1, End: 1}})
	check(t, c.mem.Remove(c.file(0, segment.IndexSuffix+segment.OpenSuffix)))
	for range 3 {
		check(t, errors.Join(c.Roll(), c.copyAtRandom(rng, 5), c.TakeResumePoint()))
	}
	if scanBytes, _ := c.unresumedLocked(); scanBytes > 0 || len(c.snapshots) > 0 {
		t.Errorf("%d bytes and %d snapshots still wait", scanBytes, len(c.snapshots))
	}
}

func TestDamagedSegmentExpiresByTheNewestTimeInItsIndex(t *testing.T) {
	mem, newest := vfs.NewMem(), time.Now().Add(1000*time.Hour) // later than the file's time
	l := openTest(t, mem, "/t-0", smallOptions())
	appendTest(t, l, produced{size: 300, timestamp: newest.UnixMilli()}.build(t), 0)
	check(t, errors.Join(l.Roll(), l.Close()))
	change(t, mem, l.file(0, segment.LogSuffix), func(p []byte) []byte { clear(p); return p })

	var now time.Time
	opts := cleanOptions()
	opts.Config.RetentionMs, opts.RecoveryPoint = time.Minute.Milliseconds(), 1
	opts.Now = func() time.Time { return now }
	l = openTest(t, mem, "/t-0", opts)
	for wantStart, age := range []time.Duration{0, time.Hour} {
		now = newest.Add(age)
		if _, err := l.Retain(l.LEO()); err != nil || l.LogStartOffset() != int64(wantStart) {
			t.Errorf("%v after its newest record, the log starts at %d, want %d: %v", age, l.LogStartOffset(), wantStart, err)
		}
	}
}

func TestTruncationDoesNotHideACutTimeIndex(t *testing.T) {
	mem := vfs.NewMem()
	l := openTest(t, mem, "/t-0", smallOptions())
	write := func(timestamps ...int64) {
		for _, timestamp := range timestamps {
			appendTest(t, l, produced{size: 300, timestamp: timestamp}.build(t), 0)
		}
	}
	write(100, 300, 9000, 200, 200)
	check(t, l.Close())
	change(t, mem, l.file(0, segment.TimeIndexSuffix), func(p []byte) []byte { return p[:12] })
	l = openTest(t, mem, "/t-0", cleanOptions())
	write(400, 500, 600)
	check(t, l.TruncateTo(l.LEO()-1))
	if found, _, err := l.OffsetOfMaxTimestamp(); err != nil || found.TimestampMs != 9000 {
		t.Errorf("found %+v, %v", found, err)
	}
}
