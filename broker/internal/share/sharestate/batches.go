package sharestate

import "math"

// DeliveryState is the state of a record in a share group. The values are Kafka's.
type DeliveryState int8

// A record is Available or Acquired until it reaches one of the later states.
const (
	Available DeliveryState = iota
	Acquired
	Acknowledged
	// Archiving waits for its record in the dead-letter topic (KIP-1191).
	Archiving
	Archived
)

// Terminal reports whether nothing remains to be done for a record.
func (s DeliveryState) Terminal() bool { return s == Acknowledged || s == Archived }

// Batch is the state of the offsets from First to Last, inclusive.
type Batch struct {
	First, Last   int64
	State         DeliveryState
	DeliveryCount int16
}

func (b Batch) valid() bool {
	return 0 <= b.First && b.First <= b.Last && b.Last < math.MaxInt64 &&
		Available <= b.State && b.State <= Archived && b.DeliveryCount >= 0
}

// Merge combines two lists of sorted, disjoint batches into a new one, without the offsets
// below start. An offset that is in both gets the higher delivery count and the later state,
// so the order in which writes arrive does not matter.
func Merge(a, b []Batch, start int64) []Batch {
	var out []Batch
	for next := max(start, 0); ; {
		a, b = from(a, next), from(b, next)
		if len(a) == 0 || (len(b) > 0 && b[0].First < a[0].First) {
			a, b = b, a
		}
		if len(a) == 0 {
			return out
		}
		piece := a[0]
		piece.First = max(piece.First, next)
		switch {
		case len(b) == 0:
		case b[0].First > piece.First:
			piece.Last = min(piece.Last, b[0].First-1)
		default:
			piece.Last = min(piece.Last, b[0].Last)
			piece.State, piece.DeliveryCount = max(piece.State, b[0].State), max(piece.DeliveryCount, b[0].DeliveryCount)
		}
		out, next = appendBatch(out, piece), piece.Last+1
	}
}

// from drops the batches that end below offset.
func from(batches []Batch, offset int64) []Batch {
	for len(batches) > 0 && batches[0].Last < offset {
		batches = batches[1:]
	}
	return batches
}

func appendBatch(batches []Batch, b Batch) []Batch {
	if n := len(batches) - 1; n >= 0 && batches[n].Last+1 == b.First && batches[n].State == b.State && batches[n].DeliveryCount == b.DeliveryCount {
		batches[n].Last = b.Last
		return batches
	}
	return append(batches, b)
}

// normalize merges batches that may overlap and be in any order.
func normalize(batches []Batch, start int64) []Batch {
	for i := 1; i < len(batches); i++ {
		if batches[i].First <= batches[i-1].Last {
			half := len(batches) / 2
			return Merge(normalize(batches[:half], start), normalize(batches[half:], start), start)
		}
	}
	return Merge(batches, nil, start)
}

// intersect returns the parts of batches that ranges cover. Both are sorted and disjoint.
func intersect(batches, ranges []Batch) []Batch {
	var out []Batch
	for _, r := range ranges {
		batches = from(batches, r.First)
		for _, b := range batches {
			if b.First > r.Last {
				break
			}
			b.First, b.Last = max(b.First, r.First), min(b.Last, r.Last)
			out = appendBatch(out, b)
		}
	}
	return out
}
