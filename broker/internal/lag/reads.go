package lag

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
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

var errNoProgress = errors.New("the leader returns no records below its high watermark")

// readPartitions runs the searches of one leader's partitions, in turns. It takes the bytes
// that it reads from budget. Once that is used up, it only reads the missing high watermarks.
// It returns the first failure; that of one partition does not stop the others.
func readPartitions(ctx context.Context, from leader, queue []*partition, budget *atomic.Int64) (failure error) {
	for len(queue) > 0 {
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("%d partitions were not read in time: %w", len(queue), err)
		}
		var turn []*partition
		if turn, queue = nextTurn(queue, budget.Load() > 0); len(turn) == 0 {
			continue
		}
		results, err := from.read(ctx, turn, !turn[0].unstable())
		if err != nil {
			return err
		}
		for i, p := range turn {
			budget.Add(-int64(len(results[i].records)))
			if err := p.step(ctx, &results[i], i == 0); err != nil {
				if failure == nil {
					failure = fmt.Errorf("read %s at offset %d: %w", p.tp, p.cursor, err)
				}
			} else if !p.done() {
				queue = append(queue, p)
			}
		}
	}
	if failure == nil && budget.Load() <= 0 {
		return fmt.Errorf("the limit of %d bytes per measurement was reached", maxReadBytes)
	}
	return failure
}

// nextTurn takes partitions of one isolation level from the front of the queue.
func nextTurn(queue []*partition, withRecords bool) (turn, rest []*partition) {
	n := min(len(queue), partitionsPerRead)
	rest = queue[n:]
	for _, p := range queue[:n] {
		switch {
		case !withRecords && p.end != Unknown:
		case len(turn) > 0 && p.unstable() != turn[0].unstable():
			rest = append(rest, p)
		default:
			if turn = append(turn, p); !withRecords {
				p.readBytes = 0
			}
		}
	}
	return turn, rest
}

// step advances the search and sizes its next read. The first partition of a request gets a
// batch of any size, so it fails if it does not advance.
func (p *partition) step(ctx context.Context, r *readResult, first bool) error {
	cursor, found, unstable := p.cursor, len(p.oldest), p.unstable()
	if err := p.advance(ctx, r, time.Now()); err != nil {
		return err
	}
	switch {
	case p.done(), len(p.oldest) > found, r.err != nil, p.unstable() != unstable:
	case first && p.cursor == cursor:
		return errNoProgress
	default:
		p.readBytes = min(readGrowth*p.readBytes, maxResponseBytes)
	}
	return nil
}
