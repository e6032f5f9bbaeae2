package storage

import (
	"bytes"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/vfs"
)

// replicate appends batches in one call, as a follower does.
func replicate(t *testing.T, l *Log, batches ...[]byte) {
	t.Helper()
	next := l.LEO()
	for _, b := range batches {
		batch.Batch(b).SetBaseOffset(next)
		next = batch.Batch(b).NextOffset()
	}
	_, err := l.AppendAsFollower(slices.Concat(batches...))
	check(t, err)
}

func transactional(t *testing.T, id int64) []byte {
	return produced{producer: producerOf(id), txn: true}.build(t)
}

func TestTransactionAtOffsetZeroIsUnstable(t *testing.T) {
	l := openTest(t, vfs.NewMem(), "/t-0", smallOptions())
	replicate(t, l, transactional(t, 7), record(t, "plain"))
	if got := l.LastStableOffset(2); got != 0 {
		t.Errorf("last stable offset %d", got)
	}
}

func TestUnreadFollowerDropsEndedTransactions(t *testing.T) {
	l := openTest(t, vfs.NewMem(), "/t-0", smallOptions())
	for range 100 {
		replicate(t, l, transactional(t, 7), marker(t, 7, 0, 0, false))
	}
	_, err := l.Retain(l.LEO() - 1)
	check(t, err)
	if n := len(l.producers.Ended); n != 1 {
		t.Errorf("%d ended transactions kept, want the one above the high watermark", n)
	}
}

func TestTransactionIndexIsRebuilt(t *testing.T) {
	mem, opts := vfs.NewMem(), smallOptions()
	l := openTest(t, mem, "/t-0", opts)
	replicate(t, l, record(t, "a"), transactional(t, 7), marker(t, 7, 0, 0, true))
	check(t, l.Roll())
	replicate(t, l, record(t, "b"))
	check(t, l.Close())
	want := readFile(t, mem, l.file(0, segment.TxnIndexSuffix))
	check(t, segment.RemoveIndexFiles(mem, "/t-0", 0))
	opts.Clean = true
	openTest(t, mem, "/t-0", opts)
	if got := readFile(t, mem, l.file(0, segment.TxnIndexSuffix)); !bytes.Equal(got, want) {
		t.Errorf("rebuilt %x, want %x", got, want)
	}
}

func TestAbortedTransactionsMatchHistory(t *testing.T) {
	mem, opts, random := vfs.NewMem(), smallOptions(), rand.New(rand.NewPCG(1, 2))
	opts.Config.SegmentBytes = 64 << 10 // several index pages per segment
	l := openTest(t, mem, "/t-0", opts)
	var batches [][]byte
	var history []producer.AbortedTxn
	open := map[int64]int64{}
	for offset := range int64(3000) {
		id := random.Int64N(3)
		first, ok := open[id]
		if !ok {
			open[id], batches = offset, append(batches, transactional(t, id))
			continue
		}
		abort := random.IntN(4) > 0
		batches = append(batches, marker(t, id, 0, 0, abort))
		delete(open, id)
		if abort {
			history = append(history, producer.AbortedTxn{ProducerID: id, FirstOffset: first, LastOffset: offset})
		}
	}
	for fetch := range slices.Chunk(batches, 50) {
		replicate(t, l, fetch...)
	}
	compare := func(stage string) {
		t.Helper()
		for from := int64(0); from < l.LEO(); from += 3 {
			slice, err := l.Read(from, random.IntN(1000), math.MaxInt64, true)
			check(t, err)
			to := slice.NextOffset()
			slice.Release()
			var want []AbortedTransaction
			for _, txn := range history {
				if txn.LastOffset >= from && txn.FirstOffset < to && txn.LastOffset < l.LEO() {
					want = append(want, AbortedTransaction{txn.ProducerID, txn.FirstOffset})
				}
			}
			if got, err := l.AbortedTransactions(from, to); err != nil || to <= from || !slices.Equal(got, want) {
				t.Fatalf("%s, %d to %d: %v, %v; want %v", stage, from, to, got, err, want)
			}
		}
	}
	compare("appended")
	mem = mem.Kill()
	l = openTest(t, mem, "/t-0", opts)
	compare("recovered")
	check(t, l.Close())
	opts.Clean = true
	l = openTest(t, mem, "/t-0", opts)
	compare("reopened")
	check(t, writeFile(mem, l.file(0, segment.IndexSuffix), []byte("bad")))
	check(t, l.TruncateTo(500))
	compare("truncated with a corrupt index")
}
