package lag

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

// partition holds the searches of all positions in a partition during one measurement. Each read
// is made for one search, and serves all searches whose offsets it covers.
type partition struct {
	tp          protocol.TopicPartition
	topicID     protocol.UUID
	leaderEpoch protocol.LeaderEpoch

	searches []search  // sorted by position, which is distinct
	byOffset []*search // the same, sorted by offset
	// target is the index in byOffset of the search that the next read is for. The searches before
	// it have ended, or belong to a later wave than the current one.
	target, wave int
	readBytes    int // of the next read for a search
	// probe is the offset of a read that only asks for the high watermark.
	probe int64
	// mustProbe is set if the first read was beyond the end of the log.
	mustProbe bool

	// The first successful read sets these. end is Unknown until then.
	end  int64 // the high watermark
	seen time.Time
	// stable is the last stable offset of the latest read.
	stable int64
	failed bool // a read has failed, and the partition is not read again

	// ends are earlier high watermarks, oldest first. They are kept only while a search is in remote storage.
	ends []observedEnd
}

// observedEnd says that the records below an offset are no younger than a time.
type observedEnd struct {
	offset int64
	seen   time.Time
}

// A partition keeps one end for each endInterval. At maxEnds, it drops every second end.
const endInterval, maxEnds = time.Minute, 32

// search is the search for the oldest unconsumed record of one position.
type search struct {
	position int64
	// offset is that of the record if it was found, and else the next to read. No record lies
	// between the position and it.
	offset      int64
	timestampMs int64 // of the record; negative if it is unknown
	// wave is that of the most recently active group at the position.
	wave  int
	found bool
	// undecided is set if the record's transaction may yet be aborted.
	undecided bool
	// isRemote is set if the record is only in remote storage.
	isRemote bool
}

// newPartition takes a search for each position of each group.
func newPartition(tp protocol.TopicPartition, topicID protocol.UUID, epoch protocol.LeaderEpoch, searches []search) *partition {
	slices.SortFunc(searches, func(a, b search) int { return cmp.Or(cmp.Compare(a.position, b.position), cmp.Compare(a.wave, b.wave)) })
	p := &partition{
		tp: tp, topicID: topicID, leaderEpoch: epoch,
		searches:  slices.CompactFunc(searches, func(a, b search) bool { return a.position == b.position }),
		readBytes: firstReadBytes, probe: searches[0].position, end: Unknown,
	}
	for i := range p.searches {
		p.searches[i].offset, p.searches[i].timestampMs = p.searches[i].position, Unknown
		p.byOffset = append(p.byOffset, &p.searches[i])
	}
	return p
}

// inherit takes over the previous measurement's results for the positions that have not moved.
// It ignores those of another leader epoch, because an election may have truncated the log.
func (p *partition) inherit(previous *partition) {
	if previous == nil || previous.topicID != p.topicID || previous.leaderEpoch != p.leaderEpoch {
		return
	}
	p.probe = max(previous.probe, previous.end)
	for i := range p.searches {
		s := &p.searches[i]
		if old := previous.searchOf(s.position); old != nil {
			s.offset, s.timestampMs, s.found, s.undecided = old.offset, old.timestampMs, old.found, old.undecided
			s.isRemote = old.isRemote
		}
	}
	if previous.failed || slices.ContainsFunc(previous.searches, func(s search) bool { return s.isRemote }) {
		p.ends = previous.endsWithLatest()
	}
	slices.SortFunc(p.byOffset, func(a, b *search) int { return cmp.Compare(a.offset, b.offset) })
}

// endsWithLatest returns the ends that the next measurement inherits.
func (p *partition) endsWithLatest() []observedEnd {
	ends := p.ends
	if p.end == Unknown || (len(ends) > 0 && p.seen.Sub(ends[len(ends)-1].seen) < endInterval) {
		return ends
	}
	if len(ends) == maxEnds {
		ends = nil
		for pair := range slices.Chunk(p.ends, 2) {
			ends = append(ends, pair[0])
		}
	}
	return append(slices.Clip(ends), observedEnd{p.end, p.seen})
}

// leastAge returns for how long a record is known to have existed, or Unknown.
func (p *partition) leastAge(offset int64) time.Duration {
	for _, end := range p.ends {
		if offset < end.offset {
			return p.seen.Sub(end.seen)
		}
	}
	return Unknown
}

// recheck reopens a different part of the searches in each measurement. The cleaner may have
// removed their records, and a leader reveals that only in a read.
func (p *partition) recheck(round int64) {
	for _, s := range p.byOffset {
		s.found = s.found && (s.offset+round)%recheckRounds != 0
	}
}

func (p *partition) searchOf(position int64) *search {
	i, ok := slices.BinarySearchFunc(p.searches, position, func(s search, position int64) int { return cmp.Compare(s.position, position) })
	if !ok {
		return nil
	}
	return &p.searches[i]
}

// beginWave allows reads for the searches of a wave and of the earlier ones.
func (p *partition) beginWave(wave int) {
	p.wave, p.target = wave, 0
	p.aim()
}

// aim moves the target forward to the next search that needs a read.
func (p *partition) aim() {
	for ; p.target < len(p.byOffset); p.target++ {
		if s := p.byOffset[p.target]; !s.found && s.wave <= p.wave && (p.end == Unknown || s.offset < p.end) {
			return
		}
	}
}

// searching reports whether the next read is for a search.
func (p *partition) searching() bool {
	return p.target < len(p.byOffset) && (p.end != Unknown || !p.mustProbe)
}

// done reports whether the current wave needs no further read.
func (p *partition) done() bool { return p.failed || (p.end != Unknown && !p.searching()) }

// nextRead returns the offset and the size of the next read. A probe has the size 0.
func (p *partition) nextRead() (offset int64, bytes int) {
	if !p.searching() {
		return p.probe, 0
	}
	return p.byOffset[p.target].offset, p.readBytes
}

// unstable reports whether the next read is beyond the reach of a read_committed read.
func (p *partition) unstable() bool {
	offset, _ := p.nextRead()
	return p.end != Unknown && offset >= p.stable
}

// lag returns that of one position. If the search has not found its record, the records are
// counted from the offset that it has reached, and the age is unknown.
func (p *partition) lag(position Position) (records int64, age time.Duration) {
	if p.end == Unknown || position.Offset > p.end {
		return Unknown, Unknown
	}
	s := p.searchOf(position.Offset)
	// Both are upper bounds. Completed may include offsets before the first record.
	records = min(p.end-s.offset, p.end-position.Offset-position.Completed)
	switch {
	case records <= 0:
		return 0, 0
	case s.isRemote && s.timestampMs < 0:
		return records, p.leastAge(s.offset)
	case !s.found || s.timestampMs < 0:
		return records, Unknown
	}
	return records, max(p.seen.Sub(time.UnixMilli(s.timestampMs)), 0)
}

// advance takes the result of the read that nextRead describes.
func (p *partition) advance(ctx context.Context, r *readResult, now time.Time) error {
	offset, _ := p.nextRead()
	unstable := p.unstable()
	defer p.aim()
	if errors.Is(r.err, protocol.ErrOffsetOutOfRange) {
		switch {
		case offset < r.start:
			p.dropBefore(r.start)
			return nil
		case p.end == Unknown && !p.mustProbe:
			// One group's offset beyond the end must not hide the lag of the others.
			p.probe, p.mustProbe = r.start, true
			return nil
		}
	}
	remote := errors.Is(r.err, protocol.ErrOffsetMovedToTieredStorage)
	if r.err != nil && !remote {
		return r.err
	}
	p.stable = r.stable
	if p.end == Unknown {
		p.end, p.seen = r.end, now
		p.dropBefore(r.start)
		p.reopenDecided()
	}
	if remote {
		p.skipRemote(offset)
	}
	return p.scan(ctx, r, offset, unstable)
}

// dropBefore moves the searches whose offsets have been deleted to the log start offset.
func (p *partition) dropBefore(start int64) {
	for _, s := range p.byOffset[:p.indexOf(start)] {
		s.offset, s.found, s.timestampMs, s.isRemote = start, false, Unknown, false
	}
	p.probe, p.target = max(p.probe, start), 0
}

// reopenDecided reopens the searches whose records belong to transactions that have since ended.
func (p *partition) reopenDecided() {
	for _, s := range p.byOffset[:p.indexOf(p.stable)] {
		s.found = s.found && !s.undecided
	}
	p.target = 0
}

// indexOf returns the index in byOffset of the first search at or after an offset.
func (p *partition) indexOf(offset int64) int {
	i, _ := slices.BinarySearchFunc(p.byOffset, offset, func(s *search, offset int64) int { return cmp.Compare(s.offset, offset) })
	return i
}

// skipRemote ends the searches up to a remote offset, because metrics cause no downloads. A search that found its
// record on the disk keeps the timestamp, because a tiered log is not compacted.
func (p *partition) skipRemote(offset int64) {
	for _, s := range p.byOffset[:p.indexOf(offset+1)] {
		if !s.found {
			s.found, s.undecided, s.isRemote = true, false, true
		}
	}
}

// scan advances all searches whose offsets are among the batches that were read from an offset.
func (p *partition) scan(ctx context.Context, r *readResult, offset int64, unstable bool) error {
	// The first batch may begin before the offset, and serves the searches there too.
	if first, _, err := batch.Upconvert(r.records); err == nil {
		offset = min(offset, max(first.BaseOffset(), r.start))
	}
	waiting, reached := p.byOffset[p.indexOf(offset):], offset
	defer func() {
		for ; len(waiting) > 0 && waiting[0].offset < reached; waiting = waiting[1:] {
			waiting[0].offset, waiting[0].found, waiting[0].timestampMs = reached, false, Unknown
		}
	}()
	aborted := newAbortedFilter(r.aborted)
	for rest := r.records; len(rest) > 0 && len(waiting) > 0; {
		b, next, err := batch.Upconvert(rest)
		if errors.Is(err, batch.ErrIncomplete) {
			break // a response may end within a batch
		}
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		rest = next
		if aborted.admits(b) && b.LastOffset() >= waiting[0].offset {
			if waiting, err = assign(b, waiting, unstable && b.IsTransactional()); err != nil {
				return err
			}
		}
		reached = max(reached, b.NextOffset())
	}
	return nil
}

// errBatchDone ends the walk of a batch that has nothing more for any search.
var errBatchDone = errors.New("no further search in this batch")

// assign gives the batch's records to the waiting searches at or before them, and returns the others.
func assign(b batch.Batch, waiting []*search, undecided bool) ([]*search, error) {
	if err := b.CheckCRC(); err != nil {
		return waiting, err
	}
	err := b.EachTime(func(delta int32, timestampMs int64) error {
		offset := b.BaseOffset() + int64(delta)
		for ; len(waiting) > 0 && waiting[0].offset <= offset; waiting = waiting[1:] {
			s := waiting[0]
			s.offset, s.timestampMs, s.found, s.undecided = offset, timestampMs, true, undecided
			s.isRemote = false
		}
		if len(waiting) == 0 || waiting[0].offset > b.LastOffset() {
			return errBatchDone
		}
		return nil
	})
	if errors.Is(err, errBatchDone) {
		return waiting, nil
	}
	return waiting, err
}

// abortedFilter hides what a read_committed consumer does not see. It must be shown all
// batches of one read, in order.
type abortedFilter struct {
	later []storage.AbortedTransaction // sorted by first offset
	open  map[int64]bool               // by producer ID
}

func newAbortedFilter(aborted []storage.AbortedTransaction) *abortedFilter {
	byOffset := func(a, b storage.AbortedTransaction) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) }
	return &abortedFilter{later: slices.SortedFunc(slices.Values(aborted), byOffset), open: make(map[int64]bool)}
}

func (f *abortedFilter) admits(b batch.Batch) bool {
	for ; len(f.later) > 0 && f.later[0].FirstOffset <= b.LastOffset(); f.later = f.later[1:] {
		f.open[f.later[0].ProducerID] = true
	}
	if b.IsControl() {
		delete(f.open, b.ProducerID())
		return false
	}
	return !b.IsTransactional() || !f.open[b.ProducerID()]
}
