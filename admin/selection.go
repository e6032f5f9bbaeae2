package admin

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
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

// pick decodes fetched records, and returns up to limit of those that pass the filters. examined
// counts the fetched ones up to the last of them, or all if the limit was not reached.
func (s Selection) pick(ctx context.Context, fetched []*kgo.Record, limit int) (picked []Record, examined int, _ error) {
	r := new(Record)
	for ; examined < len(fetched) && len(picked) < limit; examined++ {
		if fetched[examined].Attrs.IsControl() {
			continue
		}
		if r.load(fetched[examined]); s.Decoder != nil {
			if err := s.Decoder.Decode(ctx, r); err != nil {
				return nil, 0, err
			}
		}
		if !slices.ContainsFunc(s.Filters, func(f Filter) bool { return !f.Matches(r) }) {
			picked, r.Headers = append(picked, *r), nil
		}
	}
	return picked, examined, nil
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
