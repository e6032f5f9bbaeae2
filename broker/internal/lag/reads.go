package lag

import (
	"context"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"sync"
	"time"

	"github.com/klamm/klamm/protocol"
)

const (
	// partitionsPerRead bounds a request.
	partitionsPerRead = 100
	// firstReadBytes holds a batch of Java's default size. A partition's reads grow while they
	// find no record, up to maxResponseBytes.
	firstReadBytes = 17 << 10
	readGrowth     = 4
	// maxResponseBytes bounds a response, except that it always has one whole batch.
	maxResponseBytes = 4 << 20
)

// A leader's searches run in waves, the most recently active groups first. The groups with members
// form wave 0. Each later wave is twice as large as the one before, so that many groups need few requests.
const (
	lastWave = 32
	// noWave is that of inactive groups, for which no records are read.
	noWave = lastWave + 1
)

// waveOf returns the wave of the entry at an index of a list that is ordered by activity.
func waveOf(p progress, index int) int {
	switch {
	case p.inactive:
		return noWave
	case p.lastActiveMs == hasMembers:
		return 0
	}
	return min(bits.Len(uint(index+1)), lastWave)
}

var (
	errNoProgress = errors.New("the leader returns no records below its high watermark")
	errReadLimit  = fmt.Errorf("the limit of %d bytes per measurement was reached", maxReadBytes)
)

// reader runs the searches of one leader's partitions.
type reader struct {
	from       leader
	partitions []*partition
	// budget is how many bytes it may still read. Beyond it, it reads only the missing high watermarks.
	budget int64
	// limited is set if the last run has left searches open for lack of budget.
	limited bool
	// failure is the first one. That of one partition does not stop the others.
	failure error
}

// runReaders runs all readers at once, so that a slow leader delays only its own partitions. Each
// gets an equal share of the bytes, so that a fast leader's abandoned groups cannot use up what a
// slow leader's live groups need. What remains is shared again among those that need more.
func runReaders(ctx context.Context, readers []*reader, bytes int64) error {
	for open := slices.Clone(readers); len(open) > 0; {
		share := max(bytes, 0) / int64(len(open))
		var reading sync.WaitGroup
		for _, r := range open {
			r.budget = share
			reading.Go(func() { r.run(ctx) })
		}
		reading.Wait()
		for _, r := range open {
			bytes -= share - r.budget
		}
		open = slices.DeleteFunc(open, func(r *reader) bool { return !r.limited })
		if bytes < int64(len(open)) {
			break
		}
	}
	var errs []error
	for _, r := range readers {
		errs = append(errs, r.failure)
	}
	if slices.ContainsFunc(readers, func(r *reader) bool { return r.limited }) {
		errs = append(errs, errReadLimit)
	}
	return errors.Join(errs...)
}

// run reads until the searches have ended or the budget is used up. A later run continues them.
func (r *reader) run(ctx context.Context) {
	r.limited = false
	var starting [noWave + 1][]*partition // by each wave in which they have a search
	for _, p := range r.partitions {
		var listed [noWave + 1]bool
		for _, s := range p.searches {
			if !listed[s.wave] {
				listed[s.wave], starting[s.wave] = true, append(starting[s.wave], p)
			}
		}
	}
	for wave, queue := range starting {
		for _, p := range queue {
			p.beginWave(min(wave, lastWave))
		}
		if err := r.readWave(ctx, slices.DeleteFunc(queue, (*partition).done)); err != nil {
			r.limited, r.failure = false, errors.Join(r.failure, err)
			return
		}
	}
}

// readWave reads the partitions in turns. It fails if the leader does.
func (r *reader) readWave(ctx context.Context, queue []*partition) error {
	for len(queue) > 0 {
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("%d partitions were not read in time: %w", len(queue), err)
		}
		var turn []*partition
		if turn, queue = r.nextTurn(queue); len(turn) == 0 {
			continue
		}
		results, err := r.from.read(ctx, turn, !turn[0].unstable())
		if err != nil {
			return err
		}
		for i, p := range turn {
			r.budget -= int64(len(results[i].records))
			offset, _ := p.nextRead()
			err := p.step(ctx, &results[i], i == 0)
			if p.failed = err != nil; p.failed && r.failure == nil && !hasMoved(err) {
				r.failure = fmt.Errorf("read %s at offset %d: %w", p.tp, offset, err)
			}
			if !p.done() {
				queue = append(queue, p)
			}
		}
	}
	return nil
}

// hasMoved reports whether a partition was deleted or got another leader during the measurement, which needs no operator.
func hasMoved(err error) bool {
	switch protocol.CodeOf(err) {
	case protocol.ErrNotLeaderForPartition, protocol.ErrFencedLeaderEpoch, protocol.ErrUnknownTopicOrPartition, protocol.ErrUnknownTopicID:
		return true
	}
	return false
}

// nextTurn takes partitions of one isolation level from the front of the queue.
func (r *reader) nextTurn(queue []*partition) (turn, rest []*partition) {
	n := min(len(queue), partitionsPerRead)
	rest = queue[n:]
	for _, p := range queue[:n] {
		if r.budget <= 0 && p.searching() {
			r.limited, p.target = true, len(p.byOffset)
		}
		switch {
		case p.done():
		case len(turn) > 0 && p.unstable() != turn[0].unstable():
			rest = append(rest, p)
		default:
			turn = append(turn, p)
		}
	}
	return turn, rest
}

// step advances the searches and sizes the next read. The first partition of a request gets a
// batch of any size, so it fails if its search does not advance.
func (p *partition) step(ctx context.Context, r *readResult, first bool) error {
	offset, size := p.nextRead()
	target, unstable := p.target, p.unstable()
	if err := p.advance(ctx, r, time.Now()); err != nil {
		return err
	}
	switch next, _ := p.nextRead(); {
	case p.done(), size == 0, p.target != target, r.err != nil, p.unstable() != unstable:
	case first && next == offset:
		return errNoProgress
	default:
		p.readBytes = min(readGrowth*p.readBytes, maxResponseBytes)
	}
	return nil
}
