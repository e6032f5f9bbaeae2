package admin

import (
	"context"
	"fmt"
	"hash/maphash"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol/batch"
)

// keyHash stands for a key, so that the memory per key does not depend on its length.
type keyHash [2]uint64

var keySeeds = [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}

type keyVersion struct {
	offset  int64
	deleted bool
}

// survivors is what compaction must preserve of a replica: the last committed record of
// each key, and the open transactions.
type survivors struct {
	last map[keyHash]keyVersion
	open map[int64]map[keyHash]keyVersion // by producer
}

// survivorCheck compares the survivors of replicas that were compacted at different times.
type survivorCheck struct {
	from, to int64
	replicas map[int32]survivors
	// Keys and producers that change after the compared offsets are left out, because a
	// replica may already have been compacted beyond them.
	laterKeys      map[keyHash]bool
	laterProducers map[int64]bool
}

func newSurvivorCheck(copies []*replicaCopy, from, to int64) *survivorCheck {
	s := &survivorCheck{from, to, map[int32]survivors{}, map[keyHash]bool{}, map[int64]bool{}}
	for _, c := range copies {
		s.replicas[c.broker] = survivors{map[keyHash]keyVersion{}, map[int64]map[keyHash]keyVersion{}}
	}
	return s
}

// add replays a replica's next batches.
func (s *survivorCheck) add(broker int32, batches []batch.Batch) error {
	for _, b := range batches {
		if err := b.Each(func(r batch.Record) error { return s.replay(s.replicas[broker], b, r) }); err != nil {
			return fmt.Errorf("%s: batch at offset %d: %w", holderName(broker), b.BaseOffset(), err)
		}
	}
	return nil
}

func (s *survivorCheck) replay(replica survivors, b batch.Batch, r batch.Record) error {
	offset, producer := b.BaseOffset()+int64(r.OffsetDelta), b.ProducerID()
	if offset >= s.to {
		s.laterProducers[producer] = true
	}
	commit := func(key keyHash, v keyVersion) {
		if v.offset >= replica.last[key].offset {
			replica.last[key] = v
		}
		if offset >= s.to {
			s.laterKeys[key] = true
		}
	}
	key, version := keyHash{maphash.Bytes(keySeeds[0], r.Key), maphash.Bytes(keySeeds[1], r.Key)}, keyVersion{offset, r.Value == nil}
	switch {
	case r.Key == nil || offset < s.from:
	case b.IsControl():
		var marker kmsg.ControlRecordKey
		if err := marker.ReadFrom(r.Key); err != nil {
			return err
		}
		if marker.Type == kmsg.ControlRecordKeyTypeCommit {
			for key, version := range replica.open[producer] {
				commit(key, version)
			}
		}
		delete(replica.open, producer)
	case !b.IsTransactional():
		commit(key, version)
	case replica.open[producer] == nil:
		replica.open[producer] = map[keyHash]keyVersion{key: version}
	default:
		replica.open[producer][key] = version
	}
	return nil
}

// finish reads what was committed during the comparison, and describes the differences.
func (s *survivorCheck) finish(ctx context.Context, copies []*replicaCopy) (problems []string, _ error) {
	for _, c := range copies {
		for end := int64(math.MaxInt64); c.next < end; {
			batches, highWatermark, err := c.read(ctx, c.next)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", holderName(c.broker), err)
			}
			if len(batches) == 0 {
				break
			}
			if err := s.add(c.broker, batches); err != nil {
				return nil, err
			}
			end, c.next = min(end, highWatermark), batches[len(batches)-1].NextOffset()
		}
	}
	for _, c := range copies[1:] {
		problems = slices.Concat(problems, s.surplus(copies[0].broker, c.broker), s.surplus(c.broker, copies[0].broker))
	}
	return problems, nil
}

// surplus describes what survives on one broker but not on the other.
func (s *survivorCheck) surplus(one, other int32) (problems []string) {
	count, first := 0, s.to
	for key, v := range s.replicas[one].last {
		if theirs, ok := s.replicas[other].last[key]; !v.deleted && !s.laterKeys[key] && (!ok || theirs != v) {
			count, first = count+1, min(first, v.offset)
		}
	}
	if count > 0 {
		problems = append(problems, fmt.Sprintf("%s has the current values of %d key(s) that differ or are absent on %s, the first at offset %d", holderName(one), count, holderName(other), first))
	}
	for _, producer := range slices.Sorted(maps.Keys(s.replicas[one].open)) {
		if s.replicas[other].open[producer] == nil && !s.laterProducers[producer] {
			problems = append(problems, fmt.Sprintf("producer %d has an open transaction on %s but not on %s", producer, holderName(one), holderName(other)))
		}
	}
	return problems
}
