package storage

import (
	"math/rand/v2"
	"testing"

	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/vfs"
)

func TestOutlineHidesMarkersAndAbortedBatches(t *testing.T) {
	l, random := openTest(t, vfs.NewMem(), "/t-0", smallOptions()), rand.New(rand.NewPCG(1, 2))
	isMarker, aborted, open := map[int64]bool{}, map[int64]bool{}, map[int64][]int64{}
	for offset := range int64(300) {
		switch id := random.Int64N(4); {
		case id == 0:
			replicate(t, l, record(t, "plain"))
		case open[id] == nil:
			replicate(t, l, transactional(t, id))
			open[id] = []int64{offset}
		default:
			abort := random.IntN(2) == 0
			replicate(t, l, marker(t, id, 0, 0, abort))
			isMarker[offset], aborted[open[id][0]], open[id] = true, abort, nil
		}
	}
	for from := range l.LEO() {
		req := OutlineRequest{From: from, To: from + random.Int64N(20), MaxBytes: 1 << 20, ReadCommitted: from%2 == 0}
		s, batches, err := l.ReadOutline(req, l.LEO())
		check(t, err)
		for i, b := range batches {
			if want := isMarker[b.First] || req.ReadCommitted && aborted[b.First]; b.Hidden != want || b.First != from+int64(i) || b.Last > req.To {
				t.Fatalf("%+v: batch %d is %+v, want hidden=%t", req, i, b, want)
			}
		}
		last := batches[len(batches)-1]
		s.Narrow(last, last)
		data, err := s.Bytes()
		check(t, err)
		if b, err := batch.Single(data); err != nil || b.BaseOffset() != last.First {
			t.Fatalf("%+v: the narrowed slice is not the batch at %d: %v", req, last.First, err)
		}
		s.Release()
	}
}
