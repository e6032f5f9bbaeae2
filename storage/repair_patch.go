package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/internal/checkpoint"
	"github.com/klamm/klamm/storage/internal/damage"
)

// Source is another replica of a log.
type Source interface {
	// Fetch returns committed batches, from the one that holds an offset or the next one.
	// The last may be incomplete.
	Fetch(ctx context.Context, offset int64) ([]byte, error)
	// Settle is called after fetches for a compacted log. It waits until this log has every
	// record for which the source may have removed an earlier one. It reports whether
	// the removal of tombstones here has always waited for the source's compaction.
	Settle(ctx context.Context) (coordinated bool, err error)
}

// errHarmless is the result for a suspected range of which no replica has more.
var errHarmless = errors.New("the other replicas have the same")

// errUnsettledStart is the result for a range that no source has supplied from below a start that can move back.
var errUnsettledStart = errors.New("the repair waits until a leader has confirmed the log start offset")

// patch is the replacement for a damaged range, staged in a scratch file.
type patch struct {
	damage.Range
	at, size  int64 // in the scratch file
	discarded []DamagedRange
	markers   []*interruptedTxn // that stand in for discarded markers
	// partial is set if the patch fills the segment, and ends before the range does.
	partial bool

	next  int64 // the offset to fetch
	after int64 // the offset after the last staged batch
	gaps  int   // in the offsets
	// fetchedTo is the offset after the last batch that a source has supplied, or 0.
	fetchedTo int64
	// sparse is set if a batch has lost records to compaction.
	sparse bool
	// epochs are those of the staged batches.
	epochs checkpoint.Epochs
	// isContradicted is set once this log has had better evidence for an epoch. No CRC covers that of the source.
	isContradicted bool
	// sharedEpoch is the result of sharedEpochAfter for the source whose batches are being staged, or −1 if they do not need it.
	sharedEpoch protocol.LeaderEpoch
}

func (p *patch) hasFetched() bool { return p.fetchedTo > 0 }

// mayLearnEpochs reports whether the log may take a patch's epochs. If the patch covers only a part of the log's
// end, its last epoch would pass for that of the last record, and make the log diverge.
func (p *patch) mayLearnEpochs(leo int64) bool {
	return !p.isContradicted && (!p.partial || p.To != leo)
}

// contradicts reports whether the log's epochs and the header of its damaged batch agree on a leader epoch that
// differs from that of the source's batch. The epochs alone are no such evidence, because a start may have rebuilt them
// from the intact batches.
func (r *repair) contradicts(p *patch, b batch.Batch) bool {
	known, position := int32(r.log.EpochFor(b.LastOffset())), p.Start+p.size
	if b.LeaderEpoch() == known || position >= p.End {
		return false
	}
	own := make(batch.Batch, batch.HeaderSize)
	n, _ := r.scan.File.ReadAt(own, position) // An unreadable header is no evidence.
	return n == len(own) && own.BaseOffset() == b.BaseOffset() && own.LeaderEpoch() == known
}

// fetchPatch stages a range. Each source gets a turn as the first one, because the result
// can only be judged as a whole.
func (r *repair) fetchPatch(ctx context.Context, bad damage.Range, sources []Source) (p patch, err error) {
	from := max(bad.From, r.log.firstNeededOffset())
	for first := range max(len(sources), 1) {
		p = patch{Range: bad, at: r.staged.size, next: from, after: bad.From}
		failure := r.fill(ctx, &p, append(sources[first:len(sources):len(sources)], sources[:first]...))
		if failure == nil {
			return p, nil
		}
		r.staged.size = p.at
		if lacksRoom(failure) {
			return p, failure
		}
		if err == nil || err == errHarmless {
			err = failure
		}
	}
	if from < r.log.LocalLogStartOffset() && err != errHarmless {
		err = fmt.Errorf("%w: %w", errUnsettledStart, err)
	}
	return p, err
}

// fill continues with the next source whenever one fails: they can all have some damage.
func (r *repair) fill(ctx context.Context, p *patch, sources []Source) error {
	used := map[int]bool{}
	var failures []error
	for i := 0; p.next < p.To && !p.partial; {
		if len(failures) == len(sources) {
			to, ok := r.givenUpEnd(p)
			if !ok || ctx.Err() != nil {
				return fmt.Errorf("fetch offset %d: %w",
					p.next, cmp.Or(errors.Join(failures...), errors.New("no other replica is available")))
			}
			if err := r.discard(p, to); err != nil {
				return err
			}
			p.discarded = append(p.discarded, DamagedRange{From: p.next, To: to})
			p.next, failures = to, nil
			continue
		}
		before := p.next
		data, err := sources[i].Fetch(ctx, p.next)
		p.sharedEpoch = -1
		if err == nil && exceedsEpoch(data, p.To, r.followingEpoch(p)) {
			p.sharedEpoch = r.sharedEpochAfter(ctx, p, sources[i])
		}
		if err == nil && r.beginsUnknownEpoch(p, data) {
			err = r.checkPrecedingBatch(ctx, p, sources[i])
		}
		if err == nil {
			if err = r.stage(p, data); lacksRoom(err) {
				return err
			}
		}
		if p.next > before || p.partial {
			used[i], failures = true, nil
		} else {
			i, failures = (i+1)%len(sources), append(failures, err)
		}
	}
	// A copy of the same size has been compacted exactly as far as the damaged one.
	compacted, same := r.log.Config().Compaction.Enabled, p.size > 0 && p.size == p.End-p.Start
	switch {
	case p.Suspected && p.size == 0:
		return errHarmless
	case !compacted && p.gaps > 0 && !same && !r.wasCompacted(p):
		return errors.New("the other replicas lack some of these offsets too")
	case compacted:
		for i := range used {
			if coordinated, err := sources[i].Settle(ctx); err != nil {
				return err
			} else if !coordinated && !same {
				return errors.New("the other replica does not report its compaction, and may have records that were deleted here")
			}
		}
	}
	if p.partial || (p.size > 0 && p.End < r.scan.End) {
		return nil
	}
	return r.pad(p, p.To)
}

// beginsUnknownEpoch reports whether a patch would begin with a later leader epoch than the log has for that offset.
// No batch of such a patch shows that the source has the same records before it.
func (r *repair) beginsUnknownEpoch(p *patch, data []byte) bool {
	b, _, err := batch.NextStored(data)
	return err == nil && !p.hasFetched() && b.BaseOffset() < p.To && r.epochsAround(p, b).isNew()
}

// checkPrecedingBatch fails if the log may have diverged from a source before a range (KIP-101). If the log learned the
// source's epoch for the range, no leader would tell it to truncate.
func (r *repair) checkPrecedingBatch(ctx context.Context, p *patch, source Source) error {
	offset := p.From - 1
	for _, d := range slices.Backward(r.log.Damage()) { // The log's epochs for a damaged range may be a guess.
		if !d.Suspected && d.From <= offset && offset < d.To {
			offset = d.From - 1
		}
	}
	own := r.log.EpochFor(offset)
	if offset < r.log.LocalLogStartOffset() || own < 0 {
		return nil
	}
	data, err := source.Fetch(ctx, offset)
	if err != nil {
		return err
	}
	b, _, err := batch.NextStored(data)
	if err != nil || b.LeaderEpoch() == int32(own) {
		return err
	}
	// The source's cleaner may have removed that batch. Such a repair waits until this log has caught up with the leader.
	if b.BaseOffset() > offset && r.log.Config().Compaction.Enabled {
		return nil
	}
	return fmt.Errorf("this log may have diverged: offset %d has leader epoch %d here, and the other replica's offset %d has %d",
		offset, own, max(offset, b.BaseOffset()), b.LeaderEpoch())
}

// givenUpEnd returns the offset at which a patch continues if an operator has given up its next offset.
func (r *repair) givenUpEnd(p *patch) (to int64, ok bool) {
	for _, lost := range r.givenUp {
		if !p.Suspected && lost.From <= p.next && p.next < lost.To {
			return min(lost.To, p.To), true
		}
	}
	return 0, false
}

// wasCompacted reports whether an earlier compaction explains the gaps of a patch.
func (r *repair) wasCompacted(p *patch) bool {
	l := r.log
	l.mu.Lock()
	cleaned := p.From < l.compaction.firstDirty
	l.mu.Unlock()
	hasSeveralGaps := p.Start == p.End && p.gaps > 1
	return cleaned || p.sparse || hasSeveralGaps || damage.ShowsCompaction(r.scan.File, r.scan.Base, p.Start)
}

// fills reports whether a patch at the end of a segment has no room for a batch.
func (r *repair) fills(p *patch, b batch.Batch) bool {
	room := max(int64(r.log.Config().SegmentBytes)-p.Start, p.End-p.Start)
	endsSegment := p.End >= r.scan.End
	overflows := p.size+int64(b.Size()) > room || b.LastOffset()-r.scan.Base > math.MaxInt32
	return p.size > 0 && endsSegment && overflows
}

// stage adds the leading valid batches that are in the range. It returns why it has stopped
// before the end of the range.
func (r *repair) stage(p *patch, data []byte) error {
	for p.next < p.To {
		if len(data) == 0 {
			return errors.New("the other replica has not committed it")
		}
		b, rest, err := batch.NextStored(data)
		if err == nil {
			_, err = batch.WholeStored(data[:b.Size()])
		}
		if err != nil {
			return err
		}
		if b.BaseOffset() >= p.To {
			p.noteGap(b)
			p.next = p.To
			break
		}
		if r.scan.End == 0 && p.size == 0 && b.BaseOffset() < p.From && b.NextOffset() > p.next && b.NextOffset() <= p.To {
			r.earlierBase = new(b.BaseOffset())
		}
		p.isContradicted = p.isContradicted || r.contradicts(p, b)
		if b.BaseOffset() < p.after || b.NextOffset() <= p.next || b.NextOffset() > p.To || !r.hasEpoch(p, b) {
			return fmt.Errorf("the other replica's batch at offset %d, of leader epoch %d, does not fit this log", b.BaseOffset(), b.LeaderEpoch())
		}
		if p.partial = r.fills(p, b); p.partial {
			break
		}
		if _, err := r.staged.Write(data[:b.Size()]); err != nil {
			return err
		}
		p.noteGap(b)
		p.fetchedTo = b.NextOffset()
		p.epochs.Observe(protocol.LeaderEpoch(b.LeaderEpoch()), b.BaseOffset())
		p.sparse = p.sparse || (damage.Sparse(b) && b.RecordCount() > 0)
		p.next, p.after, p.size, data = b.NextOffset(), b.NextOffset(), p.size+int64(b.Size()), rest
	}
	return nil
}

// noteGap counts the gap before the next batch of a source, if there is one.
func (p *patch) noteGap(b batch.Batch) {
	if b.BaseOffset() > p.next && !b.IsLegacy() {
		p.gaps++
	}
}

// batchEpochs holds the leader epoch of a source's batch, and the epochs that the log has around that batch.
type batchEpochs struct {
	epoch protocol.LeaderEpoch
	// known is the log's epoch for the batch's offsets, and following is its epoch after the damaged range.
	known, following protocol.LeaderEpoch
}

func (r *repair) epochsAround(p *patch, b batch.Batch) batchEpochs {
	epoch, following := protocol.LeaderEpoch(b.LeaderEpoch()), r.followingEpoch(p)
	if following < epoch {
		following = max(following, p.sharedEpoch)
	}
	return batchEpochs{epoch: epoch, known: r.log.EpochFor(b.LastOffset()), following: following}
}

// followingEpoch returns the log's epoch at the end of a range.
func (r *repair) followingEpoch(p *patch) protocol.LeaderEpoch {
	following := r.log.EpochFor(p.To)
	if epochs := r.log.Epochs(); following < 0 && len(epochs) > 0 { // further missing segments follow
		return epochs[0].Epoch
	}
	return following
}

// exceedsEpoch reports whether any of the leading valid batches that begin below an offset has a later leader epoch.
func exceedsEpoch(data []byte, end int64, epoch protocol.LeaderEpoch) bool {
	for {
		b, rest, err := batch.NextStored(data)
		if err != nil || b.BaseOffset() >= end {
			return false
		}
		if b.LeaderEpoch() > int32(epoch) {
			return true
		}
		data = rest
	}
}

// sharedEpochAfter returns the epoch of the log's first batch after a range, if that is later than the log's epoch at the
// range's end, and the source has it too. Otherwise it returns −1. The offsets in between are compacted away or missing, so
// rebuilt epochs only guess theirs. The shared epoch proves that both logs have the same history up to there (KIP-101).
func (r *repair) sharedEpochAfter(ctx context.Context, p *patch, source Source) protocol.LeaderEpoch {
	l, next := r.log, p.To
	// An unreadable batch is no evidence, and a reader or the scrub reports it.
	_ = segment.Source(l.openSegment).Walk(p.To, l.LEO(), func(b batch.Batch) error {
		next = b.LastOffset()
		return io.EOF
	})
	if own := l.EpochFor(next); own > l.EpochFor(p.To) {
		data, err := source.Fetch(ctx, next)
		if b, _, parseErr := batch.NextStored(data); err == nil && parseErr == nil && b.LeaderEpoch() == int32(own) {
			return own
		}
	}
	return -1
}

// isNew reports whether the batch has a later epoch than the log has for its offsets, other than the following epoch.
func (e batchEpochs) isNew() bool { return e.known >= 0 && e.epoch > e.known && e.epoch != e.following }

// hasEpoch reports whether a batch belongs to this log's history, which offset and leader
// epoch identify. The epoch that follows the range may have begun in it. Of batches that are
// missing or destroyed, the log may know no epochs but those around them.
func (r *repair) hasEpoch(p *patch, b batch.Batch) bool {
	e := r.epochsAround(p, b)
	if e.epoch == e.known {
		return true
	}
	if p.Suspected && p.Start < p.End { // Only a batch of the known epoch can show that the suspected one is wrong.
		return false
	}
	// A later epoch shows that the records after the range have diverged, and have yet to be truncated.
	// If the log learned that epoch, it would take them for part of it, and hide the divergence.
	precedesFollowing := e.epoch < e.following || p.To == r.log.LEO()
	isUnknown := e.known < 0 && (e.following < 0 || precedesFollowing)
	// If the log has a further epoch inside the range, it has seen a batch of that epoch, but maybe not the first one.
	_, knownEnd := r.log.EndOffsetFor(e.known)
	reachesNoFurther := knownEnd >= p.To || e.epoch <= r.log.EpochFor(knownEnd)
	isBetween := e.isNew() && !p.isContradicted && reachesNoFurther && precedesFollowing
	return isUnknown || isBetween || e.epoch == -1 || e.epoch == e.following
}

// nextEpoch returns the leader epoch for a batch that the repair itself adds to a patch. The log learns the epochs
// of the fetched batches only afterwards.
func (r *repair) nextEpoch(p *patch) protocol.LeaderEpoch {
	epoch := r.log.EpochFor(p.after)
	if p.mayLearnEpochs(r.log.LEO()) {
		epoch = max(epoch, p.epochs.EpochFor(p.after))
	}
	return epoch
}

// pad extends a patch up to an offset with empty batches, one for each leader epoch, so that the
// gap does not look like damage.
func (r *repair) pad(p *patch, limit int64) error {
	for p.after < limit {
		epoch := r.nextEpoch(p)
		to := min(limit, p.after+math.MaxInt32)
		if _, end := r.log.EndOffsetFor(epoch); end > p.after {
			to = min(to, end)
		}
		builder := batch.NewBuilder(batch.Options{})
		builder.AppendAt(batch.Record{OffsetDelta: int32(to - 1 - p.after), Timestamp: -1})
		b, err := builder.Build()
		if err != nil {
			return err
		}
		b.SetBaseOffset(p.after)
		b.SetLeaderEpoch(int32(epoch))
		if _, err := r.staged.Write(b.AppendEmpty(nil)); err != nil {
			return err
		}
		p.after, p.size = to, p.size+batch.HeaderSize
	}
	return nil
}
