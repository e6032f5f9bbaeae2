package producer

import (
	"fmt"

	"github.com/klamm/klamm/protocol/batch"
)

// Audit compares the transaction index with consecutive batches, which can start anywhere in
// a log. It accepts every index from which a consumer of those batches skips exactly the
// aborted records, so entries whose records are gone are optional. The zero value is ready.
type Audit struct {
	open    map[int64]int64 // first offset with records, by producer
	resumed map[int64]int64 // offset after the last marker, by producer
	aborts  []abort         // since the last Compare
	stable  AbortedTxn      // the compared entry with the highest last stable offset
}

// abort is an abort marker. Its transaction starts between two offsets.
type abort struct {
	producerID, earliest, latest, marker int64
}

// Mismatch is a difference between the transaction index and the batches.
type Mismatch struct {
	// Marker is the last offset of the entry that is wrong or missing.
	Marker int64
	// Since is the first offset of the batches that show it.
	Since  int64
	Reason string
}

func (m *Mismatch) Error() string { return m.Reason }

func mismatch(producerID, marker, since int64, problem string) *Mismatch {
	return &Mismatch{marker, since, fmt.Sprintf("the entry for the abort of producer %d at offset %d %s", producerID, marker, problem)}
}

// Add takes the next batch. A control batch must be whole; otherwise the header is enough.
func (a *Audit) Add(b batch.Batch) {
	if !b.IsTransactional() || !b.HasProducerID() || b.RecordCount() == 0 {
		return
	}
	if a.open == nil {
		a.open, a.resumed = map[int64]int64{}, map[int64]int64{}
	}
	id := b.ProducerID()
	first, ok := a.open[id]
	if !ok {
		first = b.BaseOffset()
	}
	if !b.IsControl() {
		a.open[id] = first
	} else if marker, ok := ParseMarker(b); ok {
		if marker.Abort {
			a.aborts = append(a.aborts, abort{id, a.resumed[id], first, b.BaseOffset()})
		}
		delete(a.open, id)
		a.resumed[id] = b.NextOffset()
	}
}

// Decided reports whether every transaction with records below an offset has its marker.
func (a *Audit) Decided(offset int64) bool {
	for _, first := range a.open {
		if first < offset {
			return false
		}
	}
	return true
}

// Compare checks the entries that overlap the batches added since its last call, which end
// at offset end. The entries are in marker order. It returns nil if they are correct.
func (a *Audit) Compare(entries []AbortedTxn, end int64) *Mismatch {
	aborts := a.aborts
	a.aborts = nil
	for _, want := range aborts {
		if len(entries) > 0 && entries[0].LastOffset < want.marker {
			break
		}
		if len(entries) == 0 || entries[0].LastOffset > want.marker {
			if want.latest < want.marker {
				return mismatch(want.producerID, want.marker, want.latest, "is missing")
			}
			continue
		}
		switch e := entries[0]; {
		case e.ProducerID != want.producerID || e.FirstOffset > want.latest:
			return mismatch(want.producerID, want.marker, want.latest, "does not cover its records")
		case e.FirstOffset < want.earliest:
			return mismatch(want.producerID, want.marker, want.earliest-1, "covers an earlier transaction")
		case a.stable.StableOffset() > want.latest:
			return mismatch(a.stable.ProducerID, a.stable.LastOffset, want.latest, "has too high a last stable offset")
		case e.StableOffset() > a.stable.StableOffset():
			a.stable = e
		}
		entries = entries[1:]
	}
	for _, e := range entries {
		if e.LastOffset < end {
			return mismatch(e.ProducerID, e.LastOffset, e.LastOffset, "has no marker in the log")
		}
		if earliest := a.resumed[e.ProducerID]; e.FirstOffset < earliest {
			return mismatch(e.ProducerID, e.LastOffset, earliest-1, "covers an earlier transaction")
		}
	}
	return nil
}
