package segment

import (
	"fmt"
	"math"
	"time"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/protocol/batch"
)

// NoTimestamp is the timestamp of a batch that has none.
const NoTimestamp = -1

// Segment is N.log and its indexes. The log's lock guards all fields. The bytes below Size
// change only in a truncation.
//
// A segment is sealed once its bytes are synced and its index files are complete. Until then
// those have OpenSuffix, if they exist (growing.go).
type Segment struct {
	Base    int64
	Size    int64 // bytes of whole batches in N.log
	Next    int64 // offset after the last batch; only while it is not sealed
	Created time.Time
	File    *Handle // of N.log; nil until its first use

	Offsets Index
	Times   Index
	// Aborted are the entries after those of the transaction index's file. Readers share the array.
	Aborted []producer.AbortedTxn
	// HasTxnIndex is set if there is such a file.
	HasTxnIndex bool
	// TxnIndexSize is the size of its valid entries, and TxnIndexEnd an offset above all their
	// markers. Each is 0 if it is unknown.
	TxnIndexSize, TxnIndexEnd int64
	// Resumed is the position from which a start after a crash would have to scan the segment.
	Resumed int64
	// Loaded is set if entries on the heap were read back from their files.
	Loaded bool
	// Claim is set while MaxTimestamp depends on such a file.
	Claim *Claim
	// HasMarkers is set if recovery found control batches in the segment.
	HasMarkers bool
	Sealed     bool
	// Stale is set if index files with Kafka's names exist that must not be used.
	Stale bool

	// bytesSinceIndex is the size of the batches since the last index entry.
	bytesSinceIndex int64
	// MaxTimestamp is the largest of all batches, OffsetOfMax the last offset of
	// the first batch that has it. They are valid unless there is a Claim.
	MaxTimestamp int64
	OffsetOfMax  int64
	// FirstTimestamp is the largest timestamp of the first append, which the
	// segment's age counts from; NoTimestamp while there is none.
	FirstTimestamp int64

	hints    [8]hint
	nextHint int
}

// hint is the likely position of a coming read: the start of a recent append, or the end of
// a recent read.
type hint struct{ offset, position int64 }

// New returns an empty segment.
func New(base int64, now time.Time) *Segment {
	return &Segment{
		Base: base, Next: base, Created: now,
		Offsets:      Index{EntrySize: OffsetEntrySize},
		Times:        Index{EntrySize: TimeEntrySize},
		MaxTimestamp: NoTimestamp, OffsetOfMax: base, FirstTimestamp: NoTimestamp,
	}
}

// AddHint records the position of the batch that starts at an offset.
func (s *Segment) AddHint(offset, position int64) {
	s.hints[s.nextHint] = hint{offset, position}
	s.nextHint = (s.nextHint + 1) % len(s.hints)
}

// FindHint returns the position of a batch that starts at the offset.
func (s *Segment) FindHint(offset int64) (int64, bool) {
	for _, h := range s.hints {
		if h.offset == offset && h.position < s.Size {
			return h.position, true
		}
	}
	return 0, offset == s.Base
}

// AddBatch adds the batch at a position to the indexes. It is called for each batch, not
// each append, because a follower appends many at once.
func (s *Segment) AddBatch(b batch.Batch, position int64, interval int32) {
	last := b.LastOffset()
	if ts := b.MaxTimestamp(); ts > s.MaxTimestamp {
		s.MaxTimestamp, s.OffsetOfMax = ts, last
	}
	if s.bytesSinceIndex > int64(interval) {
		s.Offsets.appendOffset(int32(last-s.Base), position)
		s.IndexMaxTimestamp()
		s.bytesSinceIndex = 0
	}
	s.bytesSinceIndex += int64(b.Size())
}

// IndexMaxTimestamp adds the largest timestamp to the time index, if it has increased.
func (s *Segment) IndexMaxTimestamp() {
	e, ok := s.Times.Last()
	if s.MaxTimestamp > e.Key || (!ok && s.MaxTimestamp > NoTimestamp) {
		s.Times.appendTime(s.MaxTimestamp, int32(s.OffsetOfMax-s.Base))
	}
}

// IndexFull reports whether an index has no room for another entry. The time index
// reserves one for the roll.
func (s *Segment) IndexFull(configured int32) bool {
	return s.Offsets.Entries >= s.Offsets.maxEntries(configured) ||
		s.Times.Entries >= s.Times.maxEntries(configured)-1
}

// Close releases the files.
func (s *Segment) Close() {
	if s.File != nil {
		s.File.Release()
		s.File = nil
	}
	s.Offsets.Close()
	s.Times.Close()
}

// CheckOffsets checks the offsets of a batch that walk has just returned.
func (s *Segment) CheckOffsets(b batch.Batch, walk *Scanner, limit int64) error {
	first, last := b.BaseOffset(), b.LastOffset()
	at := walk.Position - int64(b.Size())
	switch {
	case first < s.Next:
		return &Damage{walk.Path(), at, fmt.Sprintf("offset %d after %d", first, s.Next-1)}
	case last-s.Base > math.MaxInt32 || last >= limit || last < first:
		return &Damage{walk.Path(), at, fmt.Sprintf("offset %d is outside of the segment from %d to %d", last, s.Base, limit-1)}
	}
	return nil
}

// Rewind takes a segment back to its last index entry.
func (s *Segment) Rewind() {
	s.Size, s.Next, s.hints = 0, s.Base, [len(s.hints)]hint{}
	s.MaxTimestamp, s.OffsetOfMax, s.bytesSinceIndex = NoTimestamp, s.Base, 0
	if e, ok := s.Times.Last(); ok {
		s.MaxTimestamp, s.OffsetOfMax = e.Key, s.Base+e.Value
	}
	if e, ok := s.Offsets.Last(); ok {
		s.Size = e.Value
	}
}

// MarkSealed frees the indexes on the heap, once their files are written.
func (s *Segment) MarkSealed() {
	s.Sealed = true
	for _, x := range []*Index{&s.Offsets, &s.Times} {
		x.Close() // it may have missed the rename
		x.OnDisk, x.Heap = true, nil
	}
	s.markAbortedStored(len(s.Aborted))
}

// ClaimLastEntries makes the time index's last entry the Claim, up to the last entry of either index.
func (s *Segment) ClaimLastEntries() {
	indexed, _ := s.Offsets.Last()
	newest, ok := s.Times.Last()
	if !ok {
		newest.Key = NoTimestamp
	}
	s.Claim = &Claim{Entry: newest, End: s.Base + max(indexed.Key, newest.Value) + 1}
}

// TruncateClaim adapts the Claim to indexes that were truncated at an offset.
func (s *Segment) TruncateClaim(offset int64) {
	switch c := s.Claim; {
	case c != nil && c.End > 0 && s.Base+c.Value < offset: // the later entries would hide that it is wrong
		s.Claim = &Claim{Entry: c.Entry, End: min(c.End, offset)}
	case s.Loaded && s.Offsets.Entries+s.Times.Entries > 0:
		s.ClaimLastEntries()
	default:
		s.Claim = nil
	}
}
