package storage

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/internal/checkpoint"
	"github.com/klamm/klamm/storage/internal/cleaner"
	"github.com/klamm/klamm/storage/vfs"
)

// filledReplica has one segment of 20 batches of 100 kB, a second apart, on a volume with free bytes left.
func filledReplica(t *testing.T, free int64, retain func(*LogConfig)) *testReplica {
	r, cfg := emptyReplica(t), DefaultLogConfig()
	r.SetConfig(cfg)
	for i := range 20 {
		at := testNow.UnixMilli() - int64(20-i)*1000
		appendTest(t, r.Log, produced{size: 100_000, timestamp: at, producer: &batch.Producer{ID: 5, BaseSequence: int32(i)}}.build(t), 1)
	}
	retain(&cfg)
	r.SetConfig(cfg)
	r.mem.SetVolume(r.Size() + free)
	r.owner.space.exhausted.Store(new(time.Now().Add(time.Hour)))
	return r
}

func TestFullVolumeLosesTheExpiredPartOfASegment(t *testing.T) {
	bytes := func(n int64) func(*LogConfig) { return func(cfg *LogConfig) { cfg.RetentionBytes = n } }
	for name, c := range map[string]struct {
		retain                     func(*LogConfig)
		free, highWatermark, start int64
	}{
		"by size":              {bytes(250_000), mib, 20, 17},
		"by age":               {func(cfg *LogConfig) { cfg.RetentionMs = 4500 }, mib, 20, 16},
		"only committed":       {bytes(250_000), mib, 14, 14},
		"within retention":     {bytes(3 * mib), mib, 20, 0},
		"no room for a copy":   {bytes(250_000), 200_000, 20, 0},
		"nothing needs a copy": {bytes(0), 200, 20, 20},
	} {
		r := filledReplica(t, c.free, c.retain)
		_, _ = r.Retain(c.highWatermark) // the log shows the outcome
		for _, when := range []string{"running", "restarted"} {
			if r.Err() != nil || r.LogStartOffset() != c.start || r.LEO() != 20 || int64(len(all(t, r.Log, c.start))) != 20-c.start || r.Size() > (20-c.start)*101_000 {
				t.Fatalf("%s, %s: offsets %d to %d, %d bytes, %v", name, when, r.LogStartOffset(), r.LEO(), r.Size(), r.Err())
			}
			r.open(r.mem.Kill())
		}
	}
}

func TestPowerCutAtEveryWriteOfATrim(t *testing.T) {
	t.Parallel()
	for step, done := 1, false; !done; step++ {
		r := filledReplica(t, mib, func(cfg *LogConfig) { cfg.RetentionBytes = 150_000 })
		check(t, r.Flush(20))
		r.mem.CutPowerAt(r.mem.Ops() + step)
		_, err := r.Retain(20)
		done = err == nil
		r.open(r.mem.Crash(rand.New(rand.NewPCG(2, uint64(step)))))
		if r.scrub(); r.LEO() != 20 || len(all(t, r.Log, 18)) != 2 || len(r.Damage()) > 0 || r.Incomplete() || done && r.LogStartOffset() != 18 {
			t.Fatalf("step %d: offsets %d to %d, damage %v", step, r.LogStartOffset(), r.LEO(), r.Damage())
		}
	}
}

// retaining applies retention before each swap of a pass.
type retaining struct {
	*cleaning
	retain func()
}

func (r retaining) Swap(old []cleaner.Segment, cleaned *segment.Segment) error {
	r.retain()
	return r.cleaning.Swap(old, cleaned)
}

func TestRetentionDoesNotRestartACleaning(t *testing.T) {
	c := newCompactedLog(t)
	for i := range 90 {
		c.put(fmt.Sprint("k", i%5, "=", i))
	}
	check(t, c.flushClosed())
	d, err := c.dirtiness(c.LEO())
	check(t, err)
	before, start := c.Size(), c.segments[1].Base
	log := retaining{&cleaning{log: c.Log}, func() {
		check(t, c.AdvanceLogStart(start))
		_, err := c.Retain(c.LEO())
		check(t, err)
	}}
	_, err = cleaner.Clean(t.Context(), log, log.plan(d), c.resources())
	if log.discard(); err != nil || c.Size() > before/3 || c.LogStartOffset() != start {
		t.Fatalf("%d of %d bytes are left from offset %d: %v", c.Size(), before, c.LogStartOffset(), err)
	}
	c.verify("after the pass")
}

func TestRepeatedlyInterruptedCleaningIsReported(t *testing.T) {
	c := newCompactedLog(t)
	cl := NewCleaner(c.store, CleanerConfig{}, nil)
	for i := 1; i <= maxInterruptions; i++ {
		cl.noteOutcome(dirtyLog{tp("t", 0), c.Log, dirtiness{due: true}}, errSuperseded)
		if got := len(cl.Stats().Uncleanable); (got == 1) != (i == maxInterruptions) {
			t.Fatalf("after %d interruptions, %d logs are uncleanable", i, got)
		}
	}
}

// afterRename calls a function after each rename.
type afterRename struct {
	vfs.FS
	do func()
}

func (f afterRename) Rename(from, to string) error {
	defer f.do()
	return f.FS.Rename(from, to)
}

func TestRetentionDuringASwapOfSegmentsWithoutTimestamps(t *testing.T) {
	mem, opts := vfs.NewMem(), smallOptions()
	opts.Config.SegmentBytes, opts.Config.Compaction.Enabled, opts.Now = 1024, true, time.Now
	var l *Log
	l = openTest(t, afterRename{mem, func() {
		_, err := l.expire(l.LEO())
		check(t, err)
	}}, "/t-0", opts)
	for range 60 {
		b := batch.NewBuilder(batch.Options{})
		b.Append(batch.Record{Timestamp: segment.NoTimestamp, Key: []byte("k"), Value: []byte("v")})
		data, err := b.Build()
		check(t, err)
		appendTest(t, l, data, 1)
	}
	if _, ran, err := l.clean(t.Context(), l.LEO, newCompactedLog(t).resources()); err != nil || !ran || l.LogStartOffset() != 0 {
		t.Fatalf("ran %t, log start offset %d: %v", ran, l.LogStartOffset(), err)
	}
}

func TestCrashDuringATrimTruncatesNothingAfterAGap(t *testing.T) {
	const end = 24
	for cut, isDone := 1, false; !isDone && !t.Failed(); cut++ {
		r, cfg := emptyReplica(t), DefaultLogConfig()
		r.SetConfig(cfg)
		for offset := range end {
			if offset == 20 || offset == 22 {
				check(t, r.Roll())
			}
			appendTest(t, r.Log, produced{size: 100_000, timestamp: testNow.UnixMilli()}.build(t), 1)
		}
		check(t, r.Flush(end))
		check(t, segment.RemoveFiles(r.mem, r.Path(), 20))
		check(t, r.owner.writeCheckpoint(checkpoint.RecoveryPointFile, map[protocol.TopicPartition]int64{tp("t", 0): 8}))
		r.open(r.mem.Kill())
		r.scrub()
		check(t, r.repair()) // Without a source, it dismisses the gap.

		cfg.RetentionBytes = 450_000
		r.SetConfig(cfg)
		r.mem.SetVolume(r.Size() + mib)
		r.owner.space.exhausted.Store(new(time.Now().Add(time.Hour)))
		r.mem.CutPowerAt(r.mem.Ops() + cut)
		_, err := r.Retain(end)
		isDone = err == nil

		r.open(r.mem.Kill())
		expectEqual(t, fmt.Sprint("the log end offset after a crash at step ", cut), r.LEO(), end)
	}
}
