package admin

import (
	"context"
	"errors"
	"math"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// Search reads one topic backwards, within limits.
type Search struct {
	// Selection has one topic, and a limit. From is where the search ends.
	Selection
	// Before continues an earlier search, whose result has it.
	Before map[int32]int64
	// MaxBytes and MaxTime end the search after the fetch that exceeds one.
	MaxBytes int64
	MaxTime  time.Duration
}

// SearchResult is what a search has found, and how far it got.
type SearchResult struct {
	// Records are the newest first. Those of one partition are in the reverse order of their offsets.
	Records []Record
	// Before has the offset below which each partition remains to be searched.
	Before map[int32]int64
	// Scanned and Bytes count what was read. Remaining counts the offsets that are left.
	Scanned, Bytes, Remaining int64
	// Stopped is set if MaxBytes or MaxTime ended the search.
	Stopped bool
}

const (
	// searchConcurrency limits the partitions whose newest records are fetched at once.
	searchConcurrency = 8
	// chunkBytes is about how much of a partition a search reads in one step.
	chunkBytes = 1 << 20
)

// searching is a Search in progress.
type searching struct {
	Search
	deadline       time.Time
	scanned, bytes atomic.Int64
}

// backwards reads one partition in chunks, from its end.
type backwards struct {
	reader *reader
	span            // at to end is unread
	chunk  int64    // offsets in the next step
	found  []Record // and not yet returned, oldest first
	// oldestMs is the timestamp of the last record read, and so about the newest that is unread.
	oldestMs int64
}

// Search returns the newest records that pass the filters.
func (c *Client) Search(ctx context.Context, search Search) (*SearchResult, error) {
	if search.Limit < 1 || len(search.Topics) > 0 {
		return nil, errors.New("a search needs one topic and a limit")
	}
	spans, err := c.spans(ctx, search.Selection)
	if err != nil {
		return nil, err
	}
	topic, err := call(ctx, c, func(ctx context.Context) (topicMetadata, error) { return c.topic(ctx, search.Topic) })
	if err != nil {
		return nil, err
	}
	s := &searching{Search: search, deadline: time.Now().Add(search.MaxTime)}
	partitions := make([]*backwards, len(spans))
	first, firstCtx := errgroup.WithContext(ctx)
	first.SetLimit(searchConcurrency)
	for i, span := range spans {
		if before, ok := search.Before[span.partition]; ok {
			span.end = max(span.at, min(span.end, before))
		}
		p := &backwards{reader: c.newReader(search.Selection), span: span, chunk: 1, oldestMs: math.MaxInt64}
		p.reader.topic, partitions[i] = topic, p
		first.Go(func() error {
			if i > 0 && s.exhausted() {
				return nil
			}
			return s.step(firstCtx, p)
		})
	}
	if err := first.Wait(); err != nil {
		return nil, err
	}
	return s.merge(ctx, partitions)
}

func (s *searching) exhausted() bool {
	return s.bytes.Load() >= s.MaxBytes || time.Now().After(s.deadline)
}

// merge takes the newest record of all partitions, or first reads on where a newer one may be.
func (s *searching) merge(ctx context.Context, partitions []*backwards) (*SearchResult, error) {
	result := &SearchResult{Before: make(map[int32]int64)}
	for len(result.Records) < s.Limit {
		p := newest(partitions, !result.Stopped)
		if p == nil {
			break
		}
		if last := len(p.found) - 1; last >= 0 {
			result.Records, p.found = append(result.Records, p.found[last]), p.found[:last]
		} else if result.Stopped = s.exhausted(); !result.Stopped {
			if err := s.step(ctx, p); err != nil {
				return nil, err
			}
		}
	}
	for _, p := range partitions {
		if last := len(p.found) - 1; last >= 0 {
			p.end = p.found[last].Offset + 1
		}
		result.Before[p.partition] = p.end
		result.Remaining += p.end - p.at
	}
	result.Scanned, result.Bytes = s.scanned.Load(), s.bytes.Load()
	return result, nil
}

// newest returns the partition with the newest record that is found, or also unread, or nil.
func newest(partitions []*backwards, alsoUnread bool) (best *backwards) {
	var bestMs int64
	for _, p := range partitions {
		ms := p.oldestMs
		if last := len(p.found) - 1; last >= 0 {
			ms = p.found[last].Timestamp.UnixMilli()
		} else if !alsoUnread || p.at == p.end {
			continue
		}
		if best == nil || ms > bestMs {
			best, bestMs = p, ms
		}
	}
	return best
}

// step reads the chunk before the partition's end. It discards a chunk in which a limit is reached.
func (s *searching) step(ctx context.Context, p *backwards) error {
	chunk := p.span
	chunk.at = max(p.at, p.end-p.chunk)
	from, oldestMs, size := chunk.at, p.oldestMs, int64(0)
	var found []Record
	for chunk.at < chunk.end {
		if chunk.at > from && s.exhausted() {
			return nil
		}
		fetched, err := p.reader.next(ctx, &chunk)
		if err != nil {
			return err
		}
		if len(fetched) > 0 && size == 0 {
			oldestMs = fetched[0].Timestamp.UnixMilli()
		}
		for _, r := range fetched {
			size += int64(len(r.Key) + len(r.Value) + 1)
		}
		s.scanned.Add(int64(len(fetched)))
		s.bytes.Add(p.reader.lastBytes)
		picked, _, err := s.pick(ctx, fetched, math.MaxInt)
		if err != nil {
			return err
		}
		found = append(found, picked...)
	}
	if surplus := len(found) - s.Limit; surplus > 0 { // a later search finds those again
		found, from = found[surplus:], found[surplus].Offset
	}
	// The chunks grow quickly, also across the gaps of a compacted log, until they have that size.
	p.chunk = max(1, int64(min(float64(p.chunk)*min(8, chunkBytes/float64(size+1)), 1<<40)))
	p.end, p.found, p.oldestMs = from, found, oldestMs
	return nil
}
