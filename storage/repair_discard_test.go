package storage

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol/batch"
)

// writeTransactions lets three producers commit and abort, with a batch at each offset. It returns where each batch ends in its segment.
func (r *testReplica) writeTransactions(rng *rand.Rand, bumpsEpochs bool) (ends []int) {
	var producers [3]struct {
		batch.Producer
		isOpen bool
	}
	size := 0
	for offset := range int64(30) {
		if offset%10 == 0 {
			check(r.t, r.Roll())
			size = 0
		}
		id := rng.IntN(len(producers))
		p := &producers[id]
		p.ID = int64(1000 + id)
		b := batch.Batch(produced{value: fmt.Sprint(offset), producer: &p.Producer, txn: true}.build(r.t))
		p.BaseSequence++
		if p.isOpen = !p.isOpen || rng.IntN(3) == 0; !p.isOpen {
			if p.BaseSequence--; bumpsEpochs {
				p.Epoch, p.BaseSequence = p.Epoch+1, 0
			}
			b = marker(r.t, p.ID, p.Epoch, 0, rng.IntN(2) == 0)
		}
		b.SetBaseOffset(offset)
		_, err := r.AppendAsFollower(b)
		check(r.t, err)
		size += len(b)
		ends = append(ends, size)
	}
	return ends
}

// committed returns the offsets that a read_committed consumer would get once all open transactions are aborted.
func (r *testReplica) committed() (offsets []int64) {
	aborted, err := r.AbortedTransactions(0, r.LEO())
	check(r.t, err)
	pending := map[int64][]int64{}
	for _, b := range all(r.t, r.Log, 0) {
		id := b.ProducerID()
		if marker, ok := producer.ParseMarker(b); ok && b.IsControl() {
			isListed := len(pending[id]) > 0 && slices.Contains(aborted, AbortedTransaction{id, pending[id][0]})
			isEarlier := slices.ContainsFunc(aborted, func(a AbortedTransaction) bool { return a.ProducerID == id && a.FirstOffset < b.BaseOffset() })
			if len(pending[id]) > 0 && (isListed && !marker.Abort || marker.Abort && !isEarlier) {
				r.t.Errorf("the index has %v, but the marker at %d is %+v", aborted, b.BaseOffset(), marker)
			}
			if !marker.Abort {
				offsets = append(offsets, pending[id]...)
			}
			delete(pending, id)
		} else if b.RecordCount() > 0 {
			pending[id] = append(pending[id], b.BaseOffset())
		}
	}
	slices.Sort(offsets)
	return offsets
}

func TestDiscardKeepsTheOutcomesOfIntactRecords(t *testing.T) {
	refusals := 0
	for seed := range uint64(700) {
		rng, r := rand.New(rand.NewPCG(seed, 0)), emptyReplica(t)
		bumpsEpochs, isZeroed := seed%2 == 0, seed%7 < 3
		ends := r.writeTransactions(rng, bumpsEpochs)
		want := r.committed()
		// Without a resume point, recovery after a crash rebuilds the transaction index, after which only a marker itself proves a commit.
		crashes := seed%3 == 0
		losesIndex := crashes && seed%4 < 2
		check(t, r.store.Close(1, nil))
		if crashes {
			check(t, r.mem.Remove("/d/"+cleanShutdownFile))
		}
		if losesIndex {
			check(t, r.mem.Remove(r.file(30, segment.SnapshotSuffix)))
		}
		damaged := []int64{rng.Int64N(14), 15 + rng.Int64N(13)}[seed%5/4:]
		for _, offset := range damaged {
			r.edit(offset/10*10, func(data []byte) []byte {
				const producerIDEnd = 51
				switch {
				case offset%10 > 0 && isZeroed:
					clear(data[ends[offset-1]:ends[offset]])
				case offset%10 > 0 && seed%7 < 5:
					data[ends[offset-1]+producerIDEnd-1] ^= 1
				default:
					data[ends[offset]-1] ^= 1
				}
				return data
			})
		}
		want = slices.DeleteFunc(want, func(offset int64) bool { return slices.Contains(damaged, offset) })
		for range 1 + rng.IntN(3) {
			r.open(r.mem.Kill())
			r.scrub()
			check(t, r.store.Close(1, nil))
		}
		r.open(r.mem.Kill())
		_, err := r.store.RepairOrDiscard(t.Context(), r.Log, nil, r.Damage())
		if err != nil && losesIndex && isZeroed && strings.Contains(err.Error(), "could expose aborted records") {
			refusals++
			continue
		}
		check(t, err)
		// Nothing tells which of two markers without a trace belongs to which committed transaction.
		isProvable := !isZeroed || !losesIndex && len(damaged) == 1
		for range 2 {
			got := r.committed()
			if slices.ContainsFunc(got, func(offset int64) bool { return !slices.Contains(want, offset) }) || isProvable && !slices.Equal(got, want) {
				t.Fatalf("seed %d, without the offsets %v: the committed offsets are\n%v, want\n%v", seed, damaged, got, want)
			}
			r.open(r.mem.Kill())
		}
	}
	if refusals == 0 {
		t.Error("no seed has left too few offsets for the markers")
	}
}

func TestDiscardAddsNoMarkerToTransactionsThatIntactMarkersAbort(t *testing.T) {
	r := emptyReplica(t)
	write := func(b batch.Batch) {
		b.SetBaseOffset(r.LEO())
		_, err := r.AppendAsFollower(b)
		check(t, err)
	}
	write(produced{value: "aborted", producer: &batch.Producer{ID: 1000}, txn: true}.build(t))
	write(produced{value: "aborted", producer: &batch.Producer{ID: 1001}, txn: true}.build(t))
	damagedStart := r.Size()
	write(record(t, "damaged"))
	write(record(t, "damaged"))
	damagedEnd := r.Size()
	write(marker(t, 1000, 0, 0, true))
	write(marker(t, 1001, 0, 0, true))
	r.restartSpoiled(func(data []byte) []byte { clear(data[damagedStart:damagedEnd]); return data })

	_, err := r.store.RepairOrDiscard(t.Context(), r.Log, nil, r.Damage())
	check(t, err)
	replacement, err := r.Fetch(t.Context(), 2)
	check(t, err)
	expectEqual(t, "whether a marker replaces the records", batch.Batch(replacement).IsControl(), false)
	expectEqual(t, "the number of committed records", len(r.committed()), 0)
}

func TestDiscardOfAMissingSegmentCommitsNothing(t *testing.T) {
	for seed := range uint64(50) {
		r := emptyReplica(t)
		r.writeTransactions(rand.New(rand.NewPCG(seed, 0)), seed%2 == 0)
		before := r.committed()
		check(t, r.store.Close(1, nil))
		check(t, errors.Join(r.mem.Remove(r.file(10, segment.LogSuffix)), durable.Remove(r.mem, r.file(10, segment.TxnIndexSuffix))))
		r.open(r.mem.Kill())
		r.scrub()
		_, err := r.store.RepairOrDiscard(t.Context(), r.Log, nil, r.Damage())
		check(t, err)
		if got := r.committed(); slices.ContainsFunc(got, func(offset int64) bool { return !slices.Contains(before, offset) }) {
			t.Fatalf("seed %d: the committed offsets are %v, and were %v", seed, got, before)
		}
	}
}
