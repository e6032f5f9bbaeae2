package metadata

import (
	"slices"

	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// maxUncleanElections limits the elections that a partition remembers.
const maxUncleanElections = 16

// UncleanElections are the last unclean elections of a partition, oldest first. They are the account of
// its losses, and tell the coordinators which of their state has outlived its records. The known
// offsets ascend, because an election replaces the earlier ones whose offsets it has taken again.
type UncleanElections []record.UncleanElection

// UncleanElections returns those of a partition, or none if it does not exist.
func (img *Image) UncleanElections(tp protocol.TopicPartition) UncleanElections {
	if p, ok := img.Partition(tp); ok {
		return p.UncleanElections
	}
	return nil
}

// Last returns the latest election, or the zero value if there is none. No election has leader epoch 0.
func (u UncleanElections) Last() record.UncleanElection {
	if len(u) == 0 {
		return record.UncleanElection{}
	}
	return u[len(u)-1]
}

// After returns the elections after a leader epoch whose first offsets are known.
func (u UncleanElections) After(epoch protocol.LeaderEpoch) UncleanElections {
	for len(u) > 0 && u[0].LeaderEpoch <= epoch {
		u = u[1:]
	}
	isUnknown := func(e record.UncleanElection) bool { return e.From == record.UnknownOffset }
	if slices.ContainsFunc(u, isUnknown) {
		return slices.DeleteFunc(slices.Clone(u), isUnknown)
	}
	return u
}

// with returns a copy that has a new election, or in which an earlier one is completed.
func (u UncleanElections) with(change record.UncleanElection, isNew bool) UncleanElections {
	next := slices.Clone(u)
	if isNew {
		next = append(next, change)
	}
	for i := range next {
		e := &next[i]
		if e.LeaderEpoch != change.LeaderEpoch {
			continue
		}
		if e.From == record.UnknownOffset {
			e.From, e.MetadataOffset = change.From, change.MetadataOffset
		}
		if change.Acknowledged {
			e.Acknowledged, e.Reason = true, ""
		}
	}
	next = next.merged()
	return next[max(0, len(next)-maxUncleanElections):]
}

// merged removes, in place, each election whose first offset the next one has taken again.
func (u UncleanElections) merged() UncleanElections {
	kept := u[:0]
	for _, e := range u {
		for len(kept) > 0 && e.From != record.UnknownOffset && kept.Last().From >= e.From {
			if earlier := kept.Last(); !earlier.Acknowledged {
				e.To = max(e.To, earlier.To)
				if e.Acknowledged {
					e.Acknowledged, e.Reason = false, earlier.Reason
				}
			}
			kept = kept[:len(kept)-1]
		}
		kept = append(kept, e)
	}
	return kept
}
