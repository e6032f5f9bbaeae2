package admin

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/internal/base/fieldfilter"
)

// Selection says which records to read.
type Selection struct {
	Topic      string
	Partitions []int32 // all if empty
	// Topics are read as well. Each maps to its partitions, or to nil for all.
	Topics map[string][]int32

	From Position
	// Until, if set, ends Read before that position.
	Until         *Position
	Limit         int // of records that pass the filters; none if 0
	ReadCommitted bool

	Decoder Decoder  // may be nil
	Filters []Filter // a record must pass all
	// DecodeOnlyToMatch passes the records on undecoded. A search for a piece of text then also finds it in the
	// stored bytes.
	DecodeOnlyToMatch bool
	// OnUnreadable, if set, is called for each record that is left out although it may match: a filter
	// needs a part that the decoder has left encoded, or a field of data that is not JSON, or a regular expression
	// outlasts Search.MaxTime. It must not keep the record.
	OnUnreadable func(*Record) `json:"-"`
}

// remaining returns how many more records may be read after count of them.
func (s Selection) remaining(count int) int { return cmp.Or(s.Limit, math.MaxInt) - count }

func (s Selection) isolation() kgo.IsolationLevel {
	if s.ReadCommitted {
		return kgo.ReadCommitted()
	}
	return kgo.ReadUncommitted()
}

// topics returns Topic together with Topics.
func (s Selection) topics() map[string][]int32 {
	all := make(map[string][]int32)
	if s.Topic != "" || len(s.Topics) == 0 {
		all[s.Topic] = s.Partitions
	}
	maps.Copy(all, s.Topics)
	return all
}

// pickBytes is about how much of the records and their decoded JSON is held at a time.
const pickBytes = 1 << 20

// minMatchTime is how long the filters may run on one record even beyond a deadline, so that an ordinary
// record is not left out just because it came last.
const minMatchTime = 500 * time.Millisecond

// pick decodes the first of the fetched records, and returns those that pass the filters. It stops at
// limit of those, or when it has examined pickBytes. It examines at least one.
//
// It also stops at the deadline, unless that is zero. A record whose match it interrupts counts as unreadable.
func (s Selection) pick(ctx context.Context, fetched []*kgo.Record, limit int, deadline time.Time) (
	picked []Record, examined int, _ error,
) {
	isLate := func() bool { return !deadline.IsZero() && time.Now().After(deadline) }
	var firstCheck time.Time // within the current record
	shouldStop := func() bool {
		if firstCheck.IsZero() {
			firstCheck = time.Now()
		}
		return ctx.Err() != nil || (isLate() && time.Since(firstCheck) > minMatchTime)
	}
	r, matcher := new(Record), &fieldfilter.Matcher{ShouldStop: shouldStop}
	for size := int64(0); examined < len(fetched) && len(picked) < limit && size < pickBytes; examined++ {
		if examined > 0 && isLate() {
			break
		}
		if fetched[examined].Attrs.IsControl() {
			continue
		}
		r.load(fetched[examined])
		if s.Decoder != nil && !r.Truncated {
			if err := s.Decoder.Decode(ctx, r); err != nil {
				return nil, 0, err
			}
		}
		size += recordBytes(r)
		// A filter cannot tell whether the missing part of a record would match.
		result := fieldfilter.True
		if !r.Truncated {
			firstCheck = time.Time{}
			result = s.evaluate(matcher, r)
		}
		if matcher.Stopped() && ctx.Err() != nil {
			return nil, 0, ctx.Err()
		}
		if result == fieldfilter.True {
			if s.DecodeOnlyToMatch && !r.Truncated {
				*r = r.undecoded()
			}
			picked, r.Headers = append(picked, *r), nil
		} else if result == fieldfilter.Unknown && s.OnUnreadable != nil {
			s.OnUnreadable(r)
		}
	}
	return picked, examined, nil
}

// delivery passes the records of a selection to a handler.
type delivery struct {
	Selection
	handle func([]Record) error
	// acknowledge, if set, gets the records that handle has accepted or the filters have dropped.
	acknowledge func([]*kgo.Record)
	count       int
}

func (d *delivery) done() bool { return d.remaining(d.count) == 0 }

func (d *delivery) deliver(ctx context.Context, fetched []*kgo.Record) error {
	for len(fetched) > 0 && !d.done() {
		picked, examined, err := d.pick(ctx, fetched, d.remaining(d.count), time.Time{})
		if err == nil && len(picked) > 0 {
			err = d.handle(picked)
		}
		if err != nil {
			return err
		}
		if d.acknowledge != nil {
			d.acknowledge(fetched[:examined])
		}
		fetched, d.count = fetched[examined:], d.count+len(picked)
	}
	return nil
}

// spans returns the ranges of the selection, by topic and partition.
func (c *Client) spans(ctx context.Context, s Selection) (all []span, _ error) {
	topics := s.topics()
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		spans, err := call(ctx, c, func(ctx context.Context) ([]span, error) { return c.spansOf(ctx, s, name, topics[name]) })
		if err != nil {
			return nil, err
		}
		all = append(all, spans...)
	}
	return all, nil
}

func (c *Client) spansOf(ctx context.Context, s Selection, topic string, partitions []int32) ([]span, error) {
	t, err := c.selectedTopic(ctx, topic, partitions)
	if err != nil {
		return nil, err
	}
	spans, err := c.resolve(ctx, t, s.From, s.ReadCommitted)
	if err != nil || s.Until == nil {
		return spans, err
	}
	ends, err := c.locate(ctx, t, spans, *s.Until, s.ReadCommitted)
	for i, end := range ends {
		spans[i].end = max(spans[i].at, min(spans[i].end, end.at))
	}
	return spans, err
}
