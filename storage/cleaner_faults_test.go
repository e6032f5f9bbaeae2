package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/internal/cleaner"
	"github.com/klamm/klamm/storage/vfs"
)

// halfCleaned returns a durable log with a clean section whose tombstones and markers have
// expired, and a dirty section.
func halfCleaned(t *testing.T) *compactedLog {
	rng, c := rand.New(rand.NewPCG(1, 2)), newCompactedLog(t)
	c.writeAtRandom(rng, 12)
	c.cleanAll()
	c.wait(deleteRetention)
	for range 4 {
		c.writeAtRandom(rng, 4)
		check(t, c.Roll())
	}
	check(t, c.Flush(math.MaxInt64))
	return c
}

func TestPowerCutAtEveryWriteOfACleaning(t *testing.T) {
	base := halfCleaned(t)
	for cut := 1; ; cut++ {
		c := base.restartedOn(base.mem.Kill())
		check(t, c.Flush(math.MaxInt64))
		if cut%2 == 0 {
			check(t, c.store.checkpointRecoveryPoints(c.owner))
		}
		c.PermitRemoval(c.LEO(), c.clock)
		snapshot := segment.FileName(c.LEO(), segment.SnapshotSuffix)
		c.mem.CutPowerAt(c.mem.Ops() + cut)
		if _, _, err := c.pass(c.LEO()); err == nil {
			if cut < 60 {
				t.Fatalf("the pass has only %d writes", cut)
			}
			return
		}
		rng := rand.New(rand.NewPCG(uint64(cut), 3))
		for i, mem := range []*vfs.Mem{c.mem.Kill(), c.mem.Crash(nil), c.mem.Crash(rng)} {
			if i == 2 { // and another one while the start finishes the swap
				mem.CutPowerAt(1 + rng.IntN(15))
				_, _ = OpenLog(mem, c.Path(), smallOptions())
				mem = mem.Crash(rng)
			}
			after := c.restartedOn(mem)
			after.verify(fmt.Sprintf("cut %d, crash %d", cut, i))
			after.expectNoLeftovers()
			if after.LEO() != base.LEO() || !bytes.Equal(readFile(t, mem, c.Path(), snapshot), readFile(t, base.mem, c.Path(), snapshot)) {
				t.Fatalf("cut %d, crash %d: the log end or the producer snapshot has changed", cut, i)
			}
		}
	}
}

// interfering calls a function before the nth step of a pass.
type interfering struct {
	*cleaning
	countdown int
	interfere func()
}

func (i *interfering) step() {
	if i.countdown--; i.countdown == 0 {
		i.interfere()
	}
}

func (i *interfering) Open(s cleaner.Segment) (cleaner.Input, error) {
	i.step()
	defer i.step()
	return i.cleaning.Open(s)
}

func (i *interfering) Swap(old []cleaner.Segment, cleaned *segment.Segment) error {
	i.step()
	return i.cleaning.Swap(old, cleaned)
}

func TestCleaningYieldsToOtherChanges(t *testing.T) {
	for name, change := range map[string]func(*compactedLog){
		"truncation": func(c *compactedLog) {
			check(t, c.TruncateTo(0))
			c.committed = nil
			for i := range 40 {
				c.put(fmt.Sprint("new", i, "=1"))
			}
		},
		"retention": func(c *compactedLog) {
			check(t, c.AdvanceLogStart(20))
			_, err := c.Retain(c.LEO())
			check(t, err)
		},
		"deletion": func(c *compactedLog) {
			check(t, c.store.Delete(tp("t", 0)))
			recreated, err := c.store.Create(tp("t", 0), c.TopicID(), c.owner)
			check(t, err)
			c.Log, c.committed = recreated, nil
			c.put("new=1")
		},
		"move": func(c *compactedLog) {
			future, err := c.store.CreateFuture(tp("t", 0), c.store.dirs[1])
			check(t, err)
			_, err = future.AppendAsFollower(slices.Concat(all(t, c.Log, 0)...))
			check(t, err)
			check(t, c.store.Replace(tp("t", 0), future, func(replace func() error) error { return replace() }))
			c.Log = future
		},
		"policy": func(c *compactedLog) { c.configure(func(cfg *LogConfig) { cfg.Compaction.Enabled = false }) },
	} {
		for step, reached := 1, true; reached; step++ {
			c := newCompactedLog(t)
			for i := range 45 {
				c.put(fmt.Sprint("k", i%20, "=", i))
			}
			check(t, c.flushClosed())
			d, err := c.dirtiness(c.LEO())
			check(t, err)
			log := &interfering{&cleaning{log: c.Log}, step, func() { change(c) }}
			_, err = cleaner.Clean(t.Context(), log, log.plan(d), c.resources())
			if log.discard(); err != nil && !errors.Is(err, errSuperseded) && !errors.Is(err, errClosed) {
				t.Fatalf("%s at step %d: %v", name, step, err)
			}
			reached = log.countdown <= 0
			c.expectNoLeftovers()
			c.cleanDue()
			c.verify(fmt.Sprintf("%s at step %d", name, step))
			c.restartedOn(c.mem.Kill()).verify(fmt.Sprintf("%s at step %d, restarted", name, step))
		}
	}
}

func TestReadersKeepTheirBytesAcrossASwap(t *testing.T) {
	c := halfCleaned(t)
	slice, err := c.Read(0, 1<<20, math.MaxInt64, true)
	check(t, err)
	defer slice.Release()
	before, err := slice.Bytes()
	check(t, err)
	var readers sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	readers.Go(func() {
		for ctx.Err() == nil {
			_, readErr := readAll(c.Log, 0)
			_, abortedErr := c.AbortedTransactions(0, c.LEO())
			_, _, timeErr := c.OffsetForTimestamp(0)
			if err := errors.Join(readErr, abortedErr, timeErr); err != nil {
				t.Error(err)
				return
			}
		}
	})
	c.mapKeys = 2
	c.cleanDue()
	stop()
	readers.Wait()
	if after, err := slice.Bytes(); err != nil || !bytes.Equal(before, after) || !slice.Outdated() {
		t.Errorf("after the swap: error %v, same bytes %t, outdated %t", err, bytes.Equal(before, after), slice.Outdated())
	}
}

func TestWrongCleanerCheckpointResurrectsNoKey(t *testing.T) {
	for _, content := range []string{"", "\x00\x00\x00\x00", "0\n1\nt 0 3\n", "0\n1\nt 0 1000\n"} {
		c := newCompactedLog(t)
		c.put("a=1", "k=v")
		c.put("k=")
		check(t, c.Roll())
		c.put("b=1")
		closeStore(t, c.store, 1)
		check(t, durable.WriteFile(c.mem, "/a/cleaner-offset-checkpoint", []byte(content)))
		c = c.restartedOn(c.mem)
		for range 2 {
			c.wait(deleteRetention)
			c.cleanDue()
		}
		c.expect("a=1 - b=1")
	}
}

func TestTruncationLowersTheCleanerCheckpoint(t *testing.T) {
	c := newCompactedLog(t)
	c.put("a=1")
	c.put("b=1")
	c.cleanAll()
	check(t, c.TruncateTo(1))
	c.put("a=2")
	check(t, c.Roll())
	c = c.restartedOn(c.mem.Kill())
	c.cleanDue()
	c.expect("- a=2")
}

// runCleaner runs the store's cleaner on the bubble's clock until the test ends.
func (c *compactedLog) runCleaner(bytesPerSecond float64) *Cleaner {
	c.store.cfg.Now = time.Now
	cfg := CleanerConfig{Threads: 2, MapBytes: 1 << 20, LoadFactor: 0.9, BytesPerSecond: bytesPerSecond, Backoff: time.Second}
	running := NewCleaner(c.store, cfg, func(protocol.UUID, int32) int64 { return math.MaxInt64 })
	var done sync.WaitGroup
	done.Go(func() { _ = running.Run(c.t.Context()) })
	c.t.Cleanup(done.Wait)
	synctest.Wait()
	return running
}

func TestUncleanableLogIsNamedAndRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCompactedLog(t)
		other := *c
		var err error
		other.Log, err = c.store.Create(tp("other", 0), protocol.UUID{8}, c.owner)
		check(t, err)
		for _, l := range []*compactedLog{c, &other} {
			l.put("a=1", "a=2")
			check(t, l.Roll())
		}
		c.mem.SetHook(func(op vfs.Op) error {
			if op.Kind == "write" && strings.HasPrefix(op.Path, "/a/t-0") && strings.Contains(op.Path, ".timeindex.cleaned") {
				return syscall.ENOSPC
			}
			return nil
		})
		running := c.runCleaner(math.MaxFloat64)
		if failed := running.Stats().Uncleanable; len(failed) != 1 || failed[0].Topic != "t" || failed[0].DirtyBytes != c.Size() {
			t.Fatalf("uncleanable: %+v", failed)
		}
		other.expect("a=2")
		c.expect("a=1 a=2")
		c.expectNoLeftovers()
		c.mem.SetHook(nil)
		time.Sleep(time.Minute)
		c.expect("a=2")
		if stats := running.Stats(); len(stats.Uncleanable) > 0 || stats.Passes != 2 {
			t.Errorf("after the retry: %+v", stats)
		}
	})
}

func TestCleanerIsThrottledUntilReconfigured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCompactedLog(t)
		c.configure(func(cfg *LogConfig) { cfg.SegmentBytes = 1 << 20 })
		c.put("a="+strings.Repeat("x", 500_000), "a=2")
		check(t, c.Roll())
		running := c.runCleaner(10_000)
		time.Sleep(90 * time.Second) // the segment is read twice
		if running.Stats().Passes > 0 {
			t.Fatal("the pass ignored the limit")
		}
		cfg := running.Config()
		cfg.BytesPerSecond = math.MaxFloat64
		running.SetConfig(cfg)
		synctest.Wait()
		c.expect("a=2")
	})
}

func TestCorruptBatchIsNeverCopied(t *testing.T) {
	c := newCompactedLog(t)
	c.put("a=1", "a=2")
	check(t, c.Roll())
	f, err := c.mem.OpenWrite(c.file(0, segment.LogSuffix))
	check(t, err)
	_, err = f.WriteAt([]byte("3"), c.Size()-2)
	check(t, err)
	before := readFile(t, c.mem, c.file(0, segment.LogSuffix))
	if _, _, err := c.pass(c.LEO()); !errors.Is(err, protocol.ErrCorruptMessage) || c.Err() != nil {
		t.Errorf("the pass returns %v, and the log %v", err, c.Err())
	}
	if !bytes.Equal(before, readFile(t, c.mem, c.file(0, segment.LogSuffix))) {
		t.Error("the segment was changed")
	}
}
