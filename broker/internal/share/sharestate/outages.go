package sharestate

import (
	"slices"

	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/protocol"
)

// Outages are the unclean elections of the three logs on which a share partition depends. Each can
// have gone back to another moment.
type Outages struct {
	// Elections are those of the partition that the group reads, oldest first.
	Elections []logreport.Election
	// StateLost is set if this coordinator's log has had one, and so may have lost an initialization
	// that the group remembers.
	StateLost bool
	// GroupLost is set if the group coordinator's log has had one. The group may then initialize a share
	// partition again, and with an epoch that it has used before.
	GroupLost bool
	// StartsAtEnd reports whether the group's share.auto.offset.reset is latest.
	StartsAtEnd func() bool
}

// lastEpoch returns the leader epoch of the last election, or 0.
func (o Outages) lastEpoch() protocol.LeaderEpoch {
	if len(o.Elections) == 0 {
		return 0
	}
	return o.Elections[len(o.Elections)-1].LeaderEpoch
}

// lostState stands in for an initialization that was lost, and so came before the last election.
func (o Outages) lostState() State {
	return State{LeaderEpoch: o.lastEpoch() - 1, StartOffset: Unset, Complete: Unset}
}

// rewind removes from a state what it says of the offsets that new records have got since its leader
// epoch. It reports whether there were any.
func (o Outages) rewind(s State) (_ State, rewound bool) {
	for _, e := range o.Elections {
		if e.LeaderEpoch <= s.LeaderEpoch || e.From < 0 {
			continue
		}
		if s.StartOffset == Unset && !o.StartsAtEnd() {
			return s, false
		}
		if s.StartOffset == Unset || s.StartOffset > e.From {
			s.StartOffset = e.From
		}
		s.Batches = slices.DeleteFunc(slices.Clone(s.Batches), func(b Batch) bool { return b.First >= e.From })
		s.Complete, rewound = 0, true
		for i := range s.Batches {
			b := &s.Batches[i]
			b.Last = min(b.Last, e.From-1)
			if b.State.Terminal() {
				s.Complete += int32(b.Last - b.First + 1)
			}
		}
	}
	return s, rewound
}
