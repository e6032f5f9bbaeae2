package damage

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol/batch"
)

// Range is a damaged part of a segment. It has no bytes if batches are missing, and no
// offsets if the file has extra bytes.
type Range struct {
	// From and To (exclusive) are offsets.
	From int64 `json:"from"`
	To   int64 `json:"to"`
	// Start and End (exclusive) are positions in the segment file.
	Start  int64  `json:"start"`
	End    int64  `json:"end"`
	Reason string `json:"reason"`
	// Suspected is set if there can be a harmless cause, such as an earlier compaction.
	// Only another replica can tell.
	Suspected bool `json:"-"`
}

// Verdict is what a gap in the offsets means.
type Verdict int

// The verdicts.
const (
	Harmless Verdict = iota
	Suspected
	Damaged
)

// Scan is one pass over a segment file, or over a part of it.
type Scan struct {
	File io.ReaderAt
	Base int64
	// Start and End are the positions to scan. Start is that of a batch.
	Start, End int64
	// From and To (exclusive) are the offsets that the batches should cover. The first batch
	// may begin earlier. No batch may reach Limit.
	From, To, Limit int64
	// Epoch returns the leader epoch that the checkpoint has for an offset, or −1.
	Epoch func(offset int64) int32
	// Gap judges missing offsets. Last is set if no batch follows them.
	Gap func(gap Range, last bool) Verdict
	// Intact, which may be nil, and Found are called in file order. Returning false ends the scan.
	Intact func(header batch.Batch, position int64) bool
	Found  func(Range) bool
}

// scanner holds each batch back until the next one agrees with its offset and epoch.
type scanner struct {
	Scan
	walk    segment.Scanner
	stopped bool
	budget  int64 // bytes that resync may still check

	held     batch.Batch // a header; empty if there is none
	heldAt   int64
	position int64 // after the last accepted batch
	next     int64 // likewise
	epoch    int32 // of that batch
	// epochDiffers is set if the checkpoint has another epoch for that batch.
	epochDiffers bool
	reason       string // why the bytes from position on are damaged; empty if they are not
}

// Run scans. It fails only if the file cannot be read.
func (c Scan) Run() error {
	buf := segment.ScanBuffers.Get().(*[segment.ScanSize]byte)
	defer segment.ScanBuffers.Put(buf)
	s := &scanner{Scan: c, position: c.Start, next: c.From, epoch: -1, budget: searchBudget * (c.End - c.Start)}
	s.walk = segment.Scanner{File: c.File, Base: c.Base, Position: c.Start, End: c.End, CheckCRC: true, Buffer: buf[:0]}
	for !s.stopped && s.walk.Position < s.End {
		at := s.walk.Position
		b, err := s.walk.Next()
		if bad, ok := errors.AsType[*segment.Damage](err); ok {
			s.release(nil)
			s.reject(bad.Reason)
			err = s.resync(at)
		} else if err == nil {
			s.add(b, at)
		}
		if err != nil {
			return err
		}
	}
	// A truncation within a batch leaves a gap after which the log continues at the recovery point.
	if s.heldBelongsBefore(s.To) && s.held.BaseOffset() != s.To {
		s.rejectHeldOffset()
	}
	s.release(nil)
	s.report(max(s.To, s.next), s.End)
	return nil
}

func (s *scanner) fits(b batch.Batch) bool {
	first, last := b.BaseOffset(), b.LastOffset()
	return first >= s.next && last >= first && last < s.Limit && last-s.Base <= math.MaxInt32
}

// add takes a batch with a valid CRC.
func (s *scanner) add(b batch.Batch, at int64) {
	if at == s.Start {
		s.next = max(min(s.next, b.BaseOffset()), s.Base)
	}
	valid := s.fits(b)
	if valid && len(s.held) > 0 && b.BaseOffset() < s.held.NextOffset() {
		valid = s.heldBelongsBefore(b.BaseOffset())
		// If a gap precedes the held batch, either offset can be the wrong one.
		if s.held.BaseOffset() > s.next {
			s.rejectHeldOffset()
		}
	}
	if !valid {
		s.release(nil)
		s.reject(fmt.Sprintf("offset %d is out of order or outside of the segment", b.BaseOffset()))
		return
	}
	s.release(b)
	s.held, s.heldAt = append(s.held, b[:batch.HeaderSize]...), at
}

// heldBelongsBefore reports whether the held batch is misplaced, and would exactly fill the
// gap up to an offset.
func (s *scanner) heldBelongsBefore(offset int64) bool {
	return len(s.held) > 0 && !s.held.IsLegacy() && s.held.BaseOffset() > s.next && s.next+int64(s.held.LastOffsetDelta())+1 == offset
}

func (s *scanner) rejectHeldOffset() {
	s.reject(fmt.Sprintf("offset %d overlaps the records that follow", s.held.BaseOffset()))
}

func (s *scanner) reject(reason string) { s.held, s.reason = s.held[:0], cmp.Or(s.reason, reason) }

// release accepts the held batch unless its epoch is wrong. Following may be nil.
func (s *scanner) release(following batch.Batch) {
	b := s.held
	if len(b) == 0 {
		return
	}
	const reason = "the leader epoch does not match the epoch history"
	differs := s.differs(b)
	verdict := s.judgeEpoch(differs, following)
	if verdict == Damaged {
		s.reject(reason)
		return
	}
	if s.reason != "" || !b.IsLegacy() { // a compressed message states only its last offset
		s.report(b.BaseOffset(), s.heldAt)
	}
	s.position, s.next = s.heldAt+int64(b.Size()), b.NextOffset()
	s.epoch, s.epochDiffers = b.LeaderEpoch(), differs
	if verdict == Suspected && !s.stopped {
		wantsMore := s.Found(Range{b.BaseOffset(), s.next, s.heldAt, s.position, reason, true})
		s.stopped = !wantsMore
	}
	// A suspected batch counts as intact until another replica proves the damage.
	if s.Intact != nil && !s.stopped {
		wantsMore := s.Intact(b, s.heldAt)
		s.stopped = !wantsMore
	}
	s.held = b[:0]
}

// differs reports whether a batch's leader epoch, which no CRC covers, differs from that of the epoch checkpoint.
func (s *scanner) differs(b batch.Batch) bool {
	want := s.Epoch(b.BaseOffset())
	bothAreKnown := want >= 0 && b.LeaderEpoch() != -1
	return bothAreKnown && want != b.LeaderEpoch()
}

// judgeEpoch judges the held batch. If its neighbours differ from the checkpoint too, the
// checkpoint is what is wrong.
func (s *scanner) judgeEpoch(differs bool, following batch.Batch) Verdict {
	epoch := s.held.LeaderEpoch()
	neighboursAgree := following != nil && s.epoch >= 0 && following.LeaderEpoch() == s.epoch
	neighbourDiffers := func() bool { return s.epochDiffers || (following != nil && s.differs(following)) }
	switch {
	case neighboursAgree && epoch != s.epoch && epoch != -1:
		return Damaged
	case !differs || neighbourDiffers():
		return Harmless
	case epoch < s.epoch, s.epoch >= 0 && following != nil && epoch > following.LeaderEpoch():
		return Damaged
	}
	return Suspected
}

// report reports what lies between the last accepted batch and an offset and position.
func (s *scanner) report(offset, position int64) {
	if s.stopped || (s.reason == "" && offset == s.next) {
		return
	}
	r, verdict := Range{From: s.next, To: offset, Start: s.position, End: position, Reason: s.reason}, Damaged
	if s.reason == "" {
		r.Reason = "batches are missing"
		verdict = s.Gap(r, position == s.End)
	}
	s.reason, r.Suspected = "", verdict == Suspected
	s.stopped = verdict != Harmless && !s.Found(r)
}
