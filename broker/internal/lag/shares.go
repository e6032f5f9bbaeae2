package lag

import (
	"context"
	"slices"

	"github.com/klamm/klamm/broker/internal/share/sharestate"
)

// addShareOffsets asks the share coordinators for the positions of share groups. A share
// partition has none until a consumer has fetched from it, like a partition without a commit.
func (m *Monitor) addShareOffsets(ctx context.Context, all []progress) []progress {
	var keys []sharestate.Key
	for _, p := range all {
		for _, position := range p.positions {
			if p.share {
				keys = append(keys, sharestate.Key{Group: p.group, Partition: sharestate.Partition{TopicID: p.topic.ID, Index: position.Partition}})
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, positionsTimeout)
	defer cancel()
	summaries := m.cfg.Shares.Summaries(ctx, keys)
	for i := range all {
		p := &all[i]
		if !p.share {
			continue
		}
		var known []Position
		for _, position := range p.positions {
			switch s := summaries[0]; {
			case s.Err != nil:
				p.unknown = true
			case s.StartOffset != sharestate.Unset:
				known = append(known, Position{Partition: position.Partition, Offset: s.StartOffset, Completed: int64(max(s.Complete, 0))})
			}
			summaries = summaries[1:]
		}
		p.positions = known
	}
	return slices.DeleteFunc(all, func(p progress) bool { return len(p.positions) == 0 && !p.unknown })
}
