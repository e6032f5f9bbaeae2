package storage

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/internal/checkpoint"
	"github.com/klamm/klamm/storage/vfs"
)

// query returns one kind of result from a log that has just started. It gets the log's batches.
type query func(c *compactedLog, batches []batch.Batch) []int64

var queries = map[string]query{
	"fetch": func(c *compactedLog, batches []batch.Batch) (out []int64) {
		for _, b := range batches {
			s, err := c.Read(b.LastOffset(), 400, c.LEO()-1, true)
			check(c.t, err)
			out = append(out, s.position, int64(s.Size()))
			s.Release()
		}
		return append(out, c.LogStartOffset(), c.LEO())
	},
	"time":      queryTimes,
	"committed": queryCommitted,
	"retention": func(c *compactedLog, batches []batch.Batch) (out []int64) {
		c.configure(func(cfg *LogConfig) { cfg.RetentionMs = 0 })
		for _, b := range batches {
			c.clock = time.UnixMilli(b.MaxTimestamp())
			r, err := c.Retain(c.LEO())
			check(c.t, err)
			out = append(out, r.Start)
		}
		return out
	},
	"cleaner": func(c *compactedLog, batches []batch.Batch) (out []int64) {
		c.clock = time.UnixMilli(batches[len(batches)*3/4].MaxTimestamp())
		c.configure(func(cfg *LogConfig) { cfg.Compaction.MinLagMs = 1 })
		c.cleanDue()
		for _, r := range consumeCommitted(c.t, c.Log) {
			out = append(out, r.offset)
		}
		return out
	},
	"truncation": func(c *compactedLog, batches []batch.Batch) []int64 {
		kept := len(batches) - 4
		check(c.t, c.TruncateTo(batches[kept].BaseOffset()))
		return slices.Concat([]int64{c.Size()}, queryTimes(c, batches[kept-6:]), queryCommitted(c, batches[kept-6:kept]))
	},
	"producers": func(c *compactedLog, batches []batch.Batch) []int64 {
		out, seen := []int64{c.LastStableOffset(c.LEO())}, map[int64]bool{}
		for _, b := range slices.Backward(batches) {
			if b.HasProducerID() && !b.IsControl() && !seen[b.ProducerID()] {
				seen[b.ProducerID()] = true
				r, err := c.AppendAsLeader(slices.Clone(b), 99, AppendOptions{Verified: true})
				out = append(out, r.FirstOffset, int64(protocol.CodeOf(err)))
			}
		}
		return out
	},
	"epochs": func(c *compactedLog, batches []batch.Batch) (out []int64) {
		for _, b := range batches {
			epoch, end := c.EndOffsetFor(protocol.LeaderEpoch(b.LeaderEpoch()))
			out = append(out, int64(epoch), end, int64(c.EpochFor(b.BaseOffset())))
		}
		return out
	},
}

func queryTimes(c *compactedLog, batches []batch.Batch) (out []int64) {
	for _, b := range batches {
		found, _, err := c.OffsetForTimestamp(b.MaxTimestamp())
		check(c.t, err)
		out = append(out, found.Offset)
	}
	found, _, err := c.OffsetOfMaxTimestamp()
	check(c.t, err)
	return append(out, found.Offset)
}

// queryCommitted returns the batches that a consumer skips if it fetches them one by one, and
// the records that it gets from one fetch.
func queryCommitted(c *compactedLog, batches []batch.Batch) (out []int64) {
	for _, b := range batches {
		if b.IsTransactional() && !b.IsControl() && b.RecordCount() > 0 {
			aborted, err := c.AbortedTransactions(b.BaseOffset(), b.NextOffset())
			if check(c.t, err); slices.ContainsFunc(aborted, func(a AbortedTransaction) bool { return a.ProducerID == b.ProducerID() }) {
				out = append(out, -b.BaseOffset())
			}
		}
	}
	for _, r := range consumeCommitted(c.t, c.Log) {
		out = append(out, r.offset)
	}
	return out
}

// queriesFor names the queries that depend on each kind of derived file.
var queriesFor = map[string][]string{
	segment.IndexSuffix:          {"fetch", "truncation"},
	segment.TimeIndexSuffix:      {"time", "retention", "cleaner", "truncation"},
	segment.TxnIndexSuffix:       {"committed", "cleaner", "truncation"},
	segment.SnapshotSuffix:       {"producers", "truncation"},
	checkpoint.EpochsFile:        {"epochs"},
	checkpoint.RecoveryPointFile: {"fetch", "committed", "producers", "epochs"},
	checkpoint.HighWatermarkFile: {"fetch"},
	checkpoint.CleanerFile:       {"cleaner"},
}

// Each query gets its own start, because one could rebuild the file for the next.
func TestDamagedDerivedFilesChangeNoResult(t *testing.T) {
	eachStoppedLog(t, func(t *testing.T, s *stoppedLog) {
		intact := s.restartedOn(s.mem.Kill())
		batches, want := all(t, intact.Log, intact.LogStartOffset()), map[string][]int64{}
		for name, q := range queries {
			want[name] = q(s.restartedOn(s.mem.Kill()), batches)
		}
		for fault, mem := range s.faults() {
			for _, name := range queriesFor[fileKind(fault.path)] {
				if got := queries[name](s.restartedOn(mem.Kill()), batches); !slices.Equal(got, want[name]) {
					t.Errorf("%v, %s:\n got %v\nwant %v", fault, name, got, want[name])
				}
			}
		}
	})
}

func TestIndexesLostWhileRunningChangeNoResult(t *testing.T) {
	s := writtenLog(t, 1, false)
	for _, remove := range []bool{false, true} {
		for _, name := range []string{"fetch", "time", "committed"} {
			c := s.restartedOn(s.mem.Kill())
			batches := all(t, c.Log, 0)
			want := queries[name](c, batches)
			for path := range filesIn(t, c.mem, "/a/t-0") {
				if strings.HasSuffix(path, "index") && remove {
					check(t, c.mem.Remove(path))
				} else if strings.HasSuffix(path, "index") {
					check(t, writeFile(c.mem, path, nil))
				}
			}
			if got := queries[name](c, batches); !slices.Equal(got, want) {
				t.Errorf("%s, removed %t: got %v, want %v", name, remove, got, want)
			}
		}
	}
}

func cleanOptions() LogOptions {
	opts := smallOptions()
	opts.Clean = true
	return opts
}

func TestAppendsDoNotHideACutTimeIndex(t *testing.T) {
	mem := vfs.NewMem()
	l := openTest(t, mem, "/t-0", smallOptions())
	for _, timestamp := range []int64{100, 500, 900, 200, 200} {
		appendTest(t, l, produced{size: 300, timestamp: timestamp}.build(t), 0)
	}
	check(t, l.Close())
	change(t, mem, l.file(0, segment.TimeIndexSuffix), func(p []byte) []byte { return p[:12] })
	l = openTest(t, mem, "/t-0", cleanOptions())
	appendTest(t, l, produced{timestamp: 700}.build(t), 0)
	check(t, l.Close())
	if found, _, err := openTest(t, mem, "/t-0", cleanOptions()).OffsetForTimestamp(800); err != nil || found.Offset != 2 {
		t.Errorf("found %+v, %v", found, err)
	}
}

// interceptedFS calls a function before each read of a segment.
type interceptedFS struct {
	vfs.FS
	before func(bytes int)
}

type interceptedFile struct {
	vfs.File
	fs *interceptedFS
}

func (i *interceptedFS) OpenWrite(path string) (vfs.File, error) {
	f, err := i.FS.OpenWrite(path)
	return interceptedFile{f, i}, err
}

func (f interceptedFile) ReadAt(p []byte, at int64) (int, error) {
	if f.fs.before != nil {
		f.fs.before(len(p))
	}
	return f.File.ReadAt(p, at)
}

func TestRebuildRunsBesideOtherChanges(t *testing.T) {
	abort := func(l *Log) { replicate(t, l, transactional(t, 8), marker(t, 8, 0, 0, true)) }
	for name, test := range map[string]struct {
		change func(*Log, *vfs.Mem)
		want   []AbortedTransaction
	}{
		"append":   {func(l *Log, _ *vfs.Mem) { abort(l) }, []AbortedTransaction{{7, 0}, {8, 3}}},
		"roll":     {func(l *Log, _ *vfs.Mem) { abort(l); check(t, errors.Join(l.Roll(), l.flushClosed())) }, []AbortedTransaction{{7, 0}, {8, 3}}},
		"truncate": {func(l *Log, _ *vfs.Mem) { check(t, l.TruncateTo(1)); abort(l) }, []AbortedTransaction{{8, 1}}},
		"full":     {func(l *Log, mem *vfs.Mem) { check(t, l.Roll()); mem.SetVolume(1) }, []AbortedTransaction{{7, 0}}},
	} {
		mem := vfs.NewMem()
		l := openTest(t, mem, "/t-0", smallOptions())
		replicate(t, l, transactional(t, 7), marker(t, 7, 0, 0, true), record(t, "a"))
		check(t, errors.Join(l.Close(), mem.Remove(l.file(0, segment.TxnIndexSuffix))))
		fsys := &interceptedFS{FS: mem}
		l = openTest(t, fsys, "/t-0", cleanOptions())
		fsys.before = func(int) { fsys.before = nil; test.change(l, mem) } // a held lock would deadlock
		check(t, l.rebuildIndexes(0, nil))
		if got, err := l.AbortedTransactions(0, l.LEO()); err != nil || !slices.Equal(got, test.want) {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
}

func TestConfirmingCorrectIndexesReadsLittle(t *testing.T) {
	mem, opts := vfs.NewMem(), cleanOptions()
	opts.Config.SegmentBytes = 1 << 20
	l := openTest(t, mem, "/t-0", opts)
	for i := range int64(1000) {
		replicate(t, l, produced{size: 3000, timestamp: testNow.UnixMilli() + i, producer: producerOf(7), txn: true}.build(t), marker(t, 7, 0, 0, i%2 == 0))
	}
	check(t, l.Close())
	read := 0
	l = openTest(t, &interceptedFS{mem, func(n int) { read += n }}, "/t-0", opts)
	_, _, err := l.OffsetForTimestamp(math.MaxInt64)
	check(t, err)
	for range 100 {
		_, err = l.AbortedTransactions(500, 505)
		check(t, err)
	}
	if read > 64<<10 {
		t.Errorf("read %d of %d bytes", read, l.Size())
	}
}

func TestOlderSnapshotReopensNoCompactedTransaction(t *testing.T) {
	c := newCompactedLog(t)
	c.putInTxn(1, "a=aborted")
	c.put("b=" + strings.Repeat("x", 700))
	check(t, c.Roll())
	c.endTxn(1, true)
	c.put("c=" + strings.Repeat("x", 700))
	c.epoch++
	c.putInTxn(1, "d=1")
	c.endTxn(1, false)
	c.cleanAll()
	// Kafka drops a marker once the records are gone; so does klamm after their headers.
	closeStore(t, c.store, 1)
	change(t, c.mem, c.file(2, segment.LogSuffix), func(p []byte) []byte { return p[batch.Batch(p).Size():] })
	c = c.restartedOn(c.mem)
	check(t, c.TruncateTo(4))
	if got := c.LastStableOffset(4); got != 4 {
		t.Errorf("last stable offset %d", got)
	}
}

func TestLostLogStartKeepsTheEpochs(t *testing.T) {
	mem := vfs.NewMem()
	l := openTest(t, mem, "/t-0", smallOptions())
	for i := range protocol.LeaderEpoch(6) {
		appendTest(t, l, record(t, "a"), i/2)
	}
	want := l.epochs.Entries
	check(t, errors.Join(l.AdvanceLogStart(3), l.Close()))
	if got := openTest(t, mem, "/t-0", cleanOptions()).epochs.Entries; !slices.Equal(got, want) {
		t.Errorf("epochs %v, want %v", got, want)
	}
}

func TestLostTopicIDIsRefusedByName(t *testing.T) {
	const path = "/a/t-0/" + checkpoint.PartitionMetadataFile
	eachStoppedLog(t, func(t *testing.T, s *stoppedLog) {
		s.versions = map[string][][]byte{path: nil}
		for fault, mem := range s.faults() {
			store := openStore(t, mem, openDirs(t, mem, "/a"), storeConfig())
			if _, err := store.Create(tp("t", 0), s.TopicID(), nil); !strings.Contains(fmt.Sprint(err), path) {
				t.Errorf("%v: %v", fault, err)
			}
		}
	})
}

func TestRebuildsRaceWithReadersAndTheCleaner(t *testing.T) {
	s := writtenLog(t, 1, false)
	for path := range filesIn(t, s.mem, "/a/t-0") {
		if kind := fileKind(path); kind == segment.TxnIndexSuffix || kind == segment.TimeIndexSuffix {
			check(t, writeFile(s.mem, path, nil))
		}
	}
	for range 5 {
		c := s.restartedOn(s.mem.Kill())
		var group sync.WaitGroup
		for _, work := range []func(int64) error{
			func(offset int64) error { _, err := c.AbortedTransactions(offset, offset+1); return err },
			func(offset int64) error {
				_, _, err := c.OffsetForTimestamp(testNow.UnixMilli() + 5*offset)
				return err
			},
			func(offset int64) error { _, _, err := c.pass(offset / 30 * 30); return err },
			func(int64) error {
				_, err := c.AppendAsLeader(record(t, "a"), 99, AppendOptions{})
				return errors.Join(err, c.flushClosed())
			},
		} {
			group.Go(func() {
				for offset := range s.LEO() {
					if err := work(offset); err != nil {
						t.Error(err)
					}
				}
			})
		}
		group.Wait()
		if got, want := lastValues(consumeCommitted(t, c.Log)), lastValues(consumeCommitted(t, s.restartedOn(s.mem.Kill()).Log)); !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}
