package positions

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// The record types and the final delivery states of KIP-932.
const (
	shareSnapshot, shareUpdate = 0, 1
	acknowledged, archived     = 2, 4
)

// shareState is a start offset, or −1, and the offsets above it that will not be delivered again.
type shareState struct {
	start       int64
	done        []offsetRange
	leaderEpoch protocol.LeaderEpoch
}

type offsetRange struct{ first, last int64 }

// shares replays a partition of __share_group_state.
type shares struct {
	topics map[protocol.UUID]string
	states map[key]shareState
}

func newShares(topics map[protocol.UUID]string) *shares {
	return &shares{topics, make(map[key]shareState)}
}

func (s *shares) replay(b batch.Batch, rec batch.Record) error {
	r := kbin.Reader{Src: rec.Key}
	kind := r.Uint16()
	if b.IsControl() || kind > shareUpdate {
		return nil
	}
	group, id, index := r.String(), r.Uuid(), r.Int32()
	k := key{group, s.topics[id], index}
	switch {
	case !r.Ok() || k.topic == "" || (rec.Value == nil && kind == shareUpdate):
		return r.Complete()
	case rec.Value == nil:
		delete(s.states, k)
		return nil
	}
	next, err := decodeShareState(rec.Value, kind == shareSnapshot)
	if err != nil {
		return err
	}
	if old, ok := s.states[k]; ok && kind == shareUpdate {
		next = shareState{max(old.start, next.start), append(old.done, next.done...), max(old.leaderEpoch, next.leaderEpoch)}
	}
	// The stored start offset can lag behind the acknowledgements.
	slices.SortFunc(next.done, func(a, b offsetRange) int { return cmp.Compare(a.first, b.first) })
	for len(next.done) > 0 && next.done[0].first <= next.start {
		next.start, next.done = max(next.start, next.done[0].last+1), next.done[1:]
	}
	s.states[k] = next
	return nil
}

// decodeShareState reads a ShareSnapshotValue or a ShareUpdateValue.
func decodeShareState(value []byte, snapshot bool) (s shareState, _ error) {
	epochs, timestamps := 2, 0
	if snapshot {
		epochs, timestamps = 3, 2
	}
	r := kbin.Reader{Src: value}
	if r.Int16() != 0 {
		return s, errUndecodable
	}
	r.Span(4 * (epochs - 1))
	s.leaderEpoch = protocol.LeaderEpoch(r.Int32())
	s.start = r.Int64()
	r.Span(8 * timestamps)
	for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
		offsets, state, _ := offsetRange{r.Int64(), r.Int64()}, r.Int8(), r.Int16()
		for tags := r.Uvarint(); tags > 0 && r.Ok(); tags-- {
			r.Uvarint()
			r.Span(int(r.Uvarint()))
		}
		if state == acknowledged || state == archived {
			s.done = append(s.done, offsets)
		}
	}
	return s, r.Complete()
}

func (s *shares) finish(func(int64) bool) (all []Position) {
	for k, state := range s.states {
		if state.start >= 0 {
			age := clusterstate.CommitAge{Epoch: state.leaderEpoch}
			all = append(all, Position{Group: k.group, Share: true, Topic: k.topic, Partition: k.partition, Offset: state.start, age: age})
		}
	}
	return all
}
