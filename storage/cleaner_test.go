package storage

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"flag"
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/vfs"
)

var compactionSeeds = flag.Uint64("compaction-seeds", 20, "histories that TestCompactionMatchesTheModel generates")

func TestCompactionMatchesTheModel(t *testing.T) {
	for seed := range *compactionSeeds {
		rng, c := rand.New(rand.NewPCG(seed, 1)), newCompactedLog(t)
		highWatermark := int64(0)
		for step := range 12 {
			c.writeAtRandom(rng, rng.IntN(20))
			c.mapKeys, highWatermark = 1+rng.Int64N(40), max(highWatermark, c.LEO()-rng.Int64N(20))
			c.wait(time.Duration(rng.IntN(50)) * time.Second)
			_, _, err := c.pass(highWatermark)
			check(t, err)
			switch rng.IntN(6) {
			case 0:
				closeStore(t, c.store, 1)
				fallthrough
			case 1:
				c = c.restartedOn(c.mem.Kill())
			}
			c.verify(fmt.Sprintf("seed %d, step %d", seed, step))
		}
		for id := range int64(4) {
			if c.open[id] != nil {
				c.endTxn(id, false)
			}
		}
		c.put("last=1")
		c.cleanAll()
		c.wait(deleteRetention)
		c.cleanDue()
		want := lastValues(c.committed)
		if got := consumeCommitted(t, c.Log); !slices.Equal(got, want) {
			t.Fatalf("seed %d: the survivors are\n%v, want\n%v", seed, got, want)
		}
		c.expectNoLeftovers()

		// A new replica learns everything from the compacted batches.
		follower := openTest(t, vfs.NewMem(), "/t-0", smallOptions())
		_, err := follower.AppendAsFollower(slices.Concat(all(t, c.Log, 0)...))
		check(t, err)
		if got := consumeCommitted(t, follower); !slices.Equal(got, want) || follower.LastStableOffset(follower.LEO()) != c.LEO() {
			t.Fatalf("seed %d: a follower has\n%v, want\n%v", seed, got, want)
		}
		for offset := range c.LEO() {
			if got, want := follower.EpochFor(offset), c.EpochFor(offset); got != want {
				t.Fatalf("seed %d: a follower has offset %d in epoch %d, want %d", seed, offset, got, want)
			}
		}
		sequences := map[int64]int32{}
		for _, p := range follower.ActiveProducers() {
			sequences[p.ID] = p.LastSequence + 1
		}
		if !maps.Equal(sequences, c.sequences) {
			t.Fatalf("seed %d: a follower expects the sequences %v, want %v", seed, sequences, c.sequences)
		}
	}
}

func TestTombstoneNeedsItsHorizonAndAPermit(t *testing.T) {
	c := newCompactedLog(t)
	c.put("a=1", "k=v")
	check(t, c.Roll())
	c.epoch++
	c.put("k=", "b=2")
	c.wait(time.Hour) // the time counts from the first cleaning
	c.cleanAll()
	c.wait(deleteRetention - time.Millisecond)
	c.PermitRemoval(c.LEO(), c.clock)
	c.cleanDue()
	c.expect("a=1 k= b=2")
	if n := c.SegmentCount(); n != 2 {
		t.Errorf("%d segments; those of different epochs should merge", n)
	}

	c.clock = c.clock.Add(time.Hour)
	c.put("c=3")
	c.cleanAll()
	c.expect("a=1 k= b=2 c=3")
	c.PermitRemoval(2, c.clock)
	c.cleanDue()
	c.expect("a=1 k= b=2 c=3")

	c = c.restartedOn(c.mem.Kill())
	c.wait(deleteRetention)
	c.cleanDue()
	c.expect("a=1 b=2 c=3")
	if c.wait(time.Hour); c.cleanDue() > 0 {
		t.Error("a log without tombstones is cleaned again")
	}
}

func TestLastBatchOfTheLogDoesNotExpire(t *testing.T) {
	c := newCompactedLog(t)
	c.put("a=1", "j=")
	c.put("k=")
	c.cleanAll()
	c.wait(deleteRetention)
	c.cleanDue()
	c.expect("a=1 k=")
	if c.wait(time.Hour); c.cleanDue() > 0 {
		t.Error("the cleaner keeps trying")
	}
	c.put("b=1")
	c.cleanAll()
	c.expect("a=1 b=1")
}

// A follower or consumer that finds no batch below the log end offset never reaches it.
func TestLogEndsWithABatchAfterItsUncommittedRecordsAreTruncated(t *testing.T) {
	const highWatermark = 2
	c := newCompactedLog(t)
	c.put("a=1")
	c.put("k=")
	c.put("uncommitted=1")
	check(t, c.Roll())
	for range 2 { // the first pass sets the tombstone's horizon
		_, _, err := c.pass(highWatermark)
		check(t, err)
		c.wait(deleteRetention)
	}
	check(t, c.TruncateTo(highWatermark))
	c.expect("a=1 -")
}

func TestMarkerOutlivesItsRecords(t *testing.T) {
	const commitKey = "\x00\x00\x00\x01=x" // the key of a commit marker
	c := newCompactedLog(t)
	c.put("first=1")
	c.putInTxn(1, "a=1")
	c.endTxn(1, false)
	c.putInTxn(1, "a=aborted")
	c.endTxn(1, true)
	c.putInTxn(1, "b=1")
	c.endTxn(1, false)
	c.put(commitKey, "b=2")
	c.cleanAll()
	c.expect("first=1 a=1 marker marker - marker " + commitKey + " b=2")
	c.wait(deleteRetention)
	c.cleanDue()
	c.expect("first=1 a=1 marker - marker " + commitKey + " b=2")

	c.ExpireProducers(c.clock.Add(48 * time.Hour))
	c.put("a=2")
	c.cleanAll()
	c.wait(deleteRetention)
	c.cleanDue()
	c.expect("first=1 " + commitKey + " b=2 a=2")
	c.verify("at the end")
}

func TestUndecidedRecordsReplaceNothing(t *testing.T) {
	c := newCompactedLog(t)
	c.put("a=1", "a=2")
	c.put("a=3")
	c.putInTxn(1, "a=4")
	c.put("a=5")
	check(t, c.Roll())
	_, _, err := c.pass(2)
	check(t, err)
	c.expect("a=2 a=3 a=4 a=5")
	c.cleanDue()
	c.expect("- a=3 a=4 a=5")
}

func TestOverwrittenSegmentsMergeAndAreNotRewritten(t *testing.T) {
	c := newCompactedLog(t)
	for i := range 1000 {
		c.put(fmt.Sprint("k=", i))
	}
	c.cleanAll()
	c.expect("- k=999")
	c.PermitRemoval(c.LEO(), c.clock)
	result, ran, err := c.pass(c.LEO())
	if check(t, err); c.SegmentCount() != 2 || !ran || result.WrittenBytes != 0 {
		t.Errorf("%d segments; the second pass ran: %t, %+v", c.SegmentCount(), ran, result)
	}
	if files := fileNames(t, c.mem, c.Path()); len(files) > 10 {
		t.Errorf("files of merged segments remain: %v", files)
	}
}

func TestSmallOffsetMapTakesSeveralPasses(t *testing.T) {
	c := newCompactedLog(t)
	c.configure(func(cfg *LogConfig) { cfg.Compaction.MinDirtyRatio = 0.99 })
	c.mapKeys = 2
	c.put("a=1", "b=1", "c=1", "d=1", "a=2")
	c.put("c=", "b=2")
	if passes := c.cleanAll(); passes != 4 {
		t.Errorf("%d passes, want 4", passes)
	}
	c.expect("d=1 a=2 c= b=2")
}

func TestDirtyRatioAndLagsDecideWhenToClean(t *testing.T) {
	c := newCompactedLog(t)
	c.configure(func(cfg *LogConfig) {
		cfg.Compaction.MinDirtyRatio, cfg.Compaction.MinLagMs, cfg.Compaction.MaxLagMs = 0.5, 1000, 10_000
	})
	c.put("a=1", "a=2", "b=1", "c=1")
	c.wait(999 * time.Millisecond)
	c.cleanAll()
	c.expect("a=1 a=2 b=1 c=1")
	c.wait(time.Millisecond)
	c.cleanDue()
	c.expect("a=2 b=1 c=1")

	c.put("a=3")
	c.wait(5 * time.Second)
	c.cleanAll()
	c.expect("a=2 b=1 c=1 a=3")
	c.put("b=2")
	c.wait(11 * time.Second)
	c.cleanDue() // rolls the active segment
	c.expect("c=1 a=3 b=2")
}

func TestAnotherReplicaCanAskForCleaning(t *testing.T) {
	c := newCompactedLog(t)
	c.configure(func(cfg *LogConfig) { cfg.Compaction.MinDirtyRatio = 1 })
	c.put("a=1", "a=2")
	c.put("a=3")
	c.RequestCleaning(100)
	c.RequestCleaning(2)
	c.cleanDue()
	c.expect("a=2 a=3")
}

func TestCleanerIdlesWithTheLogStartInTheActiveSegment(t *testing.T) {
	c := newCompactedLog(t)
	c.put("a=1")
	c.cleanAll()
	c.put("a=2", "a=3", "a=4")
	check(t, c.AdvanceLogStart(3))
	if c.wait(time.Hour); c.cleanDue() > 0 || c.LogStartOffset() != 3 {
		t.Errorf("the cleaner ran, and the log starts at %d", c.LogStartOffset())
	}
}

func TestRecordsWithoutAKeyAreRemoved(t *testing.T) {
	c := newCompactedLog(t)
	c.put("=empty")
	appendTest(t, c.Log, record(t, "from before the topic was compacted"), 0)
	c.putAs(batch.Options{Codec: batch.CodecZstd}, "a=1")
	c.cleanAll()
	c.expect("=empty a=1")
}

func TestLegacyMessagesAreCompacted(t *testing.T) {
	be := binary.BigEndian
	message := func(offset int64, key byte, value string) []byte {
		body := append(be.AppendUint32(be.AppendUint64([]byte{1, 0}, 1000), 1), key)
		body = append(be.AppendUint32(body, uint32(cmp.Or(len(value), -1))), value...)
		return append(be.AppendUint32(be.AppendUint32(be.AppendUint64(nil, uint64(offset)), uint32(4+len(body))), crc32.ChecksumIEEE(body)), body...)
	}
	inner, err := batch.Compress(batch.CodecGzip, 1, nil, slices.Concat(message(0, 'c', "1"), message(1, 'c', "2"), message(2, 'a', "")))
	check(t, err)
	c := newCompactedLog(t)
	_, err = c.AppendAsFollower(slices.Concat(message(0, 'a', "1"), message(1, 'b', "1"), legacyMessage(1, batch.CodecGzip, 4, 1000, inner)))
	check(t, err)
	c.cleanAll()
	if !bytes.HasPrefix(readFile(t, c.mem, c.file(0, ".log")), message(1, 'b', "1")) {
		t.Error("the surviving message was changed")
	}
	c.put("b=2")
	c.cleanAll()
	c.wait(deleteRetention)
	c.cleanDue()
	if got := consumeCommitted(t, c.Log); len(got) != 2 || got[0] != (keyed{3, 1000, "c", "2"}) {
		t.Errorf("the survivors are %v", got)
	}
}
