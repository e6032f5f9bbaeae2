package admin

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/klamm/klamm/internal/base/fieldfilter"
)

// Search reads one topic backwards, within limits.
type Search struct {
	// Selection has one topic, and a limit. From is where the search ends.
	Selection
	// Before continues an earlier search, whose result has it. Unless it is nil, the partitions
	// that it omits are not read.
	Before map[int32]int64
	// MaxBytes and MaxTime end the search soon after one is exceeded. Every search
	// advances by at least one offset. A record on which a regular expression outlasts MaxTime
	// counts as Unreadable.
	MaxBytes int64
	MaxTime  time.Duration
}

// SearchResult is what a search has found, and how far it got.
type SearchResult struct {
	// Records are the newest first. Those of one partition are in the reverse order of their offsets.
	Records []Record
	// Before has the offset below which each partition remains to be searched. It omits the
	// partitions that are finished.
	Before map[int32]int64
	// Ends has the offset below which this search began in each partition.
	Ends map[int32]int64
	// Scanned and Bytes count the records that were examined, and their uncompressed size plus
	// that of their decoded JSON. Remaining counts the offsets that are left.
	Scanned, Bytes, Remaining int64
	// Undecoded counts the examined records with a DecodeError, whose raw bytes the filters saw.
	Undecoded int64
	// Unreadable counts the examined records that were left out although they may match; see Selection.OnUnreadable.
	Unreadable int64
	// Stopped is set if MaxBytes, MaxTime or the size of the records that were found ended the search.
	// The remaining offsets may then hold records that are newer than some of Records.
	Stopped bool
}

const (
	// searchConcurrency limits the partitions whose newest records are fetched at once.
	searchConcurrency = 8
	// chunkBytes is about how much of a partition a search reads in one step.
	chunkBytes = 1 << 20
	// checkRecords is how many records are decoded between two checks of the limits. Each may
	// need a request to a schema registry.
	checkRecords = 32
	// framingBytes is counted for each record and header, so that empty ones are not free.
	framingBytes = 8
	// unknownMs sorts a partition first until one of its records has been read.
	unknownMs = math.MaxInt64
)

// searching is a Search in progress.
type searching struct {
	Search
	deadline                  time.Time
	scanned, bytes, undecoded atomic.Int64
	unreadable                atomic.Int64
	advanced                  atomic.Bool // set by the first step that completes
	// held counts the bytes of the records that were found. Beyond maxHeld, the search stops.
	held    atomic.Int64
	maxHeld int64
	// examining lets partitions fetch at the same time, but decompress and decode in turn.
	examining sync.Mutex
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
	s := &searching{maxHeld: cmp.Or(2*int64(c.cfg.ReadLimit), math.MaxInt64), Search: search, deadline: time.Now().Add(search.MaxTime)}
	partitions := make([]*backwards, len(spans))
	ends := make(map[int32]int64, len(spans))
	first, firstCtx := errgroup.WithContext(ctx)
	first.SetLimit(searchConcurrency)
	for i, span := range spans {
		if search.Before != nil {
			span.end = max(span.at, min(span.end, search.Before[span.partition]))
		}
		ends[span.partition] = span.end
		p := &backwards{reader: c.newReader(search.Selection), span: span, chunk: 1, oldestMs: unknownMs}
		p.reader.topic, partitions[i] = topic, p
		first.Go(func() (err error) {
			for err == nil && p.at < p.end && p.oldestMs == unknownMs && !s.exhausted() {
				err = s.step(firstCtx, p)
			}
			return err
		})
	}
	if err := first.Wait(); err != nil {
		return nil, err
	}
	return s.merge(ctx, partitions, ends)
}

// examine returns those of the first fetched records that pass the filters. It counts the examined
// ones and their size as read.
func (s *searching) examine(ctx context.Context, fetched []*kgo.Record) (picked []Record, examined int, size int64, err error) {
	count := func(r *Record) {
		size += recordBytes(r)
		if r.DecodeError != "" {
			s.undecoded.Add(1)
		}
	}
	selection := s.Selection
	counter := Filter{evaluate: func(_ *fieldfilter.Matcher, r *Record) fieldfilter.Result {
		count(r)
		return fieldfilter.True
	}}
	selection.Filters = append([]Filter{counter}, s.Filters...)
	selection.OnUnreadable = func(r *Record) {
		s.unreadable.Add(1)
		if s.OnUnreadable != nil {
			s.OnUnreadable(r)
		}
	}
	picked, examined, err = selection.pick(ctx, fetched, math.MaxInt, s.deadline)
	for i := range picked {
		if picked[i].Truncated { // no filter has seen it
			count(&picked[i])
		}
	}
	s.scanned.Add(int64(examined))
	s.bytes.Add(size)
	return picked, examined, size, err
}

func (s *searching) exhausted() bool {
	return s.advanced.Load() && (s.bytes.Load() >= s.MaxBytes || s.held.Load() >= s.maxHeld || time.Now().After(s.deadline))
}

// merge takes the newest record of all partitions, or first reads on where a newer one may be.
func (s *searching) merge(ctx context.Context, partitions []*backwards, ends map[int32]int64) (*SearchResult, error) {
	result := &SearchResult{Before: make(map[int32]int64), Ends: ends}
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
		if p.at < p.end {
			result.Before[p.partition] = p.end
		}
		result.Remaining += p.end - p.at
	}
	result.Scanned, result.Bytes, result.Undecoded = s.scanned.Load(), s.bytes.Load(), s.undecoded.Load()
	result.Unreadable = s.unreadable.Load()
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

var errExhausted = errors.New("the search has reached a limit")

func heldBytes(records []Record) (size int64) {
	const headerStructBytes = 40
	for i := range records {
		size += recordBytes(&records[i]) + headerStructBytes*int64(len(records[i].Headers))
	}
	return size
}

// step reads the chunk before the partition's end. It discards a chunk in which a limit is reached.
func (s *searching) step(ctx context.Context, p *backwards) error {
	chunk := p.span
	chunk.at = max(p.at, p.end-p.chunk)
	from, oldestMs, size := chunk.at, p.oldestMs, int64(0)
	var found []Record
	collect := func(fetched []*kgo.Record) error {
		if size == 0 {
			oldestMs = min(fetched[0].Timestamp.UnixMilli(), latestJSONTime.UnixMilli())
		}
		for len(fetched) > 0 {
			if s.exhausted() {
				return errExhausted
			}
			picked, examined, examinedBytes, err := s.examine(ctx, fetched[:min(len(fetched), checkRecords)])
			if err != nil {
				return err
			}
			fetched, found, size = fetched[examined:], append(found, detached(picked)...), size+examinedBytes
			s.held.Add(heldBytes(picked))
			if surplus := len(found) - s.Limit; surplus > 0 { // a later search finds those again
				s.held.Add(-heldBytes(found[:surplus]))
				found = slices.Delete(found, 0, surplus)
				from = found[0].Offset
			}
		}
		return nil
	}
	for chunk.at < chunk.end {
		if s.exhausted() {
			return nil
		}
		response, err := p.reader.next(ctx, chunk)
		if err != nil {
			return err
		}
		s.examining.Lock()
		err = errExhausted
		if !s.exhausted() {
			err = p.reader.each(ctx, response, &chunk, collect)
		}
		s.examining.Unlock()
		if err == errExhausted {
			return nil
		} else if err != nil {
			return err
		}
	}
	// The chunks grow quickly, also across the gaps of a compacted log, until they have that size.
	p.chunk = max(1, int64(min(float64(p.chunk)*min(8, chunkBytes/float64(size+1)), 1<<40)))
	p.end, p.found, p.oldestMs = from, found, oldestMs
	s.advanced.Store(true)
	return nil
}

// recordBytes includes the decoded JSON, which can be far larger than its encoding.
func recordBytes(r *Record) int64 {
	size := int64(framingBytes + len(r.Key) + len(r.Value) + len(r.DecodedKey) + len(r.DecodedValue))
	for _, h := range r.Headers {
		size += int64(framingBytes + len(h.Key) + len(h.Value))
	}
	return size
}

// detached copies records, which would otherwise keep a whole Fetch response for each partition in memory.
func detached(records []Record) (copies []Record) {
	for _, r := range records {
		r.Key, r.Value = bytes.Clone(r.Key), bytes.Clone(r.Value)
		for i, h := range r.Headers {
			r.Headers[i] = Header{strings.Clone(h.Key), bytes.Clone(h.Value)}
		}
		copies = append(copies, r)
	}
	return copies
}
