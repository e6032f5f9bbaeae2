package storage

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/vfs"
)

// txnModel is the transaction state of a sequence of batches, derived naively.
type txnModel struct {
	stable  []int64 // by the number of batches below the high watermark, minus one
	aborted []producer.AbortedTxn
}

func modelOf(batches []batch.Batch) (m txnModel) {
	open := map[int64]int64{}
	for _, b := range batches {
		first, wasOpen := open[b.ProducerID()]
		if b.IsControl() {
			delete(open, b.ProducerID())
		} else if b.IsTransactional() && !wasOpen {
			open[b.ProducerID()] = b.BaseOffset()
		}
		stable := b.NextOffset()
		for _, offset := range open {
			stable = min(stable, offset)
		}
		m.stable = append(m.stable, stable)
		if end, _ := producer.ParseMarker(b); b.IsControl() && wasOpen && end.Abort {
			m.aborted = append(m.aborted, producer.AbortedTxn{ProducerID: b.ProducerID(), FirstOffset: first, LastOffset: b.BaseOffset(), LastStableOffset: stable})
		}
	}
	return m
}

// expectTransactions compares a log with the model, for high watermarks from batch from on.
func expectTransactions(t *testing.T, l *Log, batches []batch.Batch, from int) {
	t.Helper()
	m := modelOf(batches)
	if index, err := l.searchAborted(0, l.LEO()); err != nil || !slices.Equal(index, m.aborted) {
		t.Fatalf("transaction index %v, %v; want %v", index, err, m.aborted)
	}
	for i, b := range batches[from:] {
		if got, want := l.LastStableOffset(b.NextOffset()), m.stable[from+i]; got != want {
			t.Fatalf("last stable offset %d at high watermark %d, want %d", got, b.NextOffset(), want)
		}
		want := slices.DeleteFunc(slices.Clone(m.aborted), func(a producer.AbortedTxn) bool {
			return a.LastOffset < b.BaseOffset() || a.FirstOffset > b.LastOffset()
		})
		if got, err := l.abortedBetween(b.BaseOffset(), b.NextOffset()); err != nil || !slices.Equal(got, want) {
			t.Fatalf("aborted at offset %d: %v, %v; want %v", b.BaseOffset(), got, err, want)
		}
	}
}

// leadAtRandom appends transactions, plain records, repeated markers and new producer epochs.
func leadAtRandom(t *testing.T, l *Log, rng *rand.Rand, batches int) {
	for range batches {
		p := l.producers.Current(rng.Int64N(4))
		data := records(t, 1+rng.IntN(3), 1)
		if epoch, n := max(p.Epoch, 0), rng.IntN(10); n < 4 {
			data = marker(t, p.ID, epoch+int16(n%2), 0, rng.IntN(2) == 0)
		} else if n < 9 {
			data = produced{records: 1 + n%3, txn: true, producer: &batch.Producer{ID: p.ID, Epoch: epoch, BaseSequence: p.LastSequence() + 1}}.build(t)
		}
		_, err := l.AppendAsLeader(data, 0, AppendOptions{Verified: true, Coordinator: batch.Batch(data).IsControl()})
		check(t, err)
	}
}

func TestTransactionStateIsIndependentOfItsOrigin(t *testing.T) {
	for seed := range uint64(20) {
		seed += 20 * *derivedSeed
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			rng, mem, opts := rand.New(rand.NewPCG(seed, 2)), vfs.NewMem(), smallOptions()
			opts.Config.SegmentBytes = 300 + rng.Int32N(2000)
			leader := openTest(t, mem, "/leader-0", opts)
			leadAtRandom(t, leader, rng, 80)
			batches := all(t, leader, 0)
			expectTransactions(t, leader, batches, 0)

			l, copied := openTest(t, mem, "/t-0", opts), 0
			for copied < len(batches) {
				committed := copied // the high watermark only falls at a restart or truncation
				_, err := l.AppendAsFollower(slices.Concat(batches[copied:min(copied+1+rng.IntN(25), len(batches))]...))
				check(t, err)
				switch step := rng.IntN(6); step {
				case 0:
					check(t, l.Flush(l.LEO()))
				case 1: // diverge, and truncate
					leadAtRandom(t, l, rng, 5)
					check(t, l.Flush(l.LEO()))
					check(t, l.TruncateTo(batches[max(copied-rng.IntN(10), 0)].BaseOffset()))
					committed = 0
				case 2, 3, 4: // clean shutdown, kill, power cut
					if opts.Clean = step == 2; opts.Clean {
						check(t, l.Close())
					}
					if opts.RecoveryPoint, committed = l.FlushedTo(), 0; step == 4 {
						mem = mem.Crash(rng)
					}
					l.abandon()
					l = openTest(t, mem, "/t-0", opts)
				}
				copied = len(all(t, l, 0))
				expectTransactions(t, l, batches[:copied], committed+rng.IntN(copied-committed+1))
			}
		})
	}
}
