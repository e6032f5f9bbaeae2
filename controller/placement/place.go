package placement

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/klamm/klamm/protocol"
)

// Broker is a broker that may get replicas.
type Broker struct {
	ID     protocol.NodeID
	Rack   string // "" if it has none; such brokers form one rack
	Fenced bool
}

// Rand is the random source: *math/rand/v2.Rand is one.
type Rand interface {
	// IntN returns a number from 0 to n, exclusive; n is positive.
	IntN(n int) int
}

// Refusal says why placement failed. It is sent to clients, so it uses Kafka's messages.
type Refusal string

// Error returns the message.
func (r Refusal) Error() string { return string(r) }

// Place returns the replicas of each partition, the preferred leader first. The
// only errors are Refusals.
func Place(brokers []Broker, partitions, replicas int, rng Rand) ([][]protocol.NodeID, error) {
	unfenced := 0
	for _, b := range brokers {
		if !b.Fenced {
			unfenced++
		}
	}
	switch {
	case replicas <= 0:
		return nil, Refusal(fmt.Sprintf("Invalid replication factor %d: the replication factor must be positive.", replicas))
	case unfenced == 0:
		return nil, Refusal("All brokers are currently fenced, or have all their log directories cordoned.")
	case replicas > len(brokers):
		return nil, Refusal(fmt.Sprintf("The target replication factor of %d cannot be reached because only %d broker(s) "+
			"are registered or some brokers have all their log directories cordoned.", replicas, len(brokers)))
	}
	s := newStripes(brokers, unfenced, rng)
	placed := make([][]protocol.NodeID, partitions)
	for i := range placed {
		placed[i] = s.next(replicas)
	}
	return placed, nil
}

// stripes assigns brokers to one partition after another.
type stripes struct {
	rng      Rand
	racks    []*rack
	unfenced int
	first    int // rack where the next partition starts
	placed   int // partitions since the last shuffle
}

// rack holds the brokers of one rack. Unfenced ones are used first.
type rack struct {
	unfenced, fenced ring
	taken            int // brokers used for the current partition
}

// ring is a circular list of brokers with a starting point.
type ring struct {
	ids   []protocol.NodeID
	start int
}

func (r *ring) at(i int) protocol.NodeID { return r.ids[(r.start+i)%len(r.ids)] }

// take returns the rack's next broker for the current partition, starting at turn. It returns false
// if all have been used.
func (r *rack) take(turn int) (protocol.NodeID, bool) {
	n := r.taken
	r.taken++
	if n < len(r.unfenced.ids) {
		return r.unfenced.at(turn + n), true
	}
	if n -= len(r.unfenced.ids); n < len(r.fenced.ids) {
		return r.fenced.at(turn + n), true
	}
	return 0, false
}

func newStripes(brokers []Broker, unfenced int, rng Rand) *stripes {
	s := &stripes{rng: rng, unfenced: unfenced}
	byName := map[string]*rack{}
	sorted := slices.Clone(brokers)
	slices.SortFunc(sorted, func(a, b Broker) int {
		return cmp.Or(cmp.Compare(a.Rack, b.Rack), cmp.Compare(a.ID, b.ID))
	})
	for _, b := range sorted {
		r := byName[b.Rack]
		if r == nil {
			r = &rack{}
			byName[b.Rack] = r
			s.racks = append(s.racks, r)
		}
		if b.Fenced {
			r.fenced.ids = append(r.fenced.ids, b.ID)
		} else {
			r.unfenced.ids = append(r.unfenced.ids, b.ID)
		}
	}
	for _, r := range s.racks {
		for _, list := range []*ring{&r.unfenced, &r.fenced} {
			if len(list.ids) > 0 {
				list.start = rng.IntN(len(list.ids))
			}
		}
	}
	s.first = rng.IntN(len(s.racks))
	return s
}

// next places one partition. There must be enough brokers, and at least one must be unfenced.
func (s *stripes) next(replicas int) []protocol.NodeID {
	// Once every unfenced broker has led, the sequence would repeat, and two brokers would share
	// all their partitions. Shuffle to avoid that.
	if s.placed == s.unfenced && s.unfenced > 1 {
		s.shuffle()
		s.placed = 0
	}
	placed := make([]protocol.NodeID, 0, replicas)

	for _, r := range s.racks {
		r.taken = 0
	}
	// The leader comes from the first rack that has an unfenced broker.
	led := s.first
	for len(s.racks[led].unfenced.ids) == 0 {
		led = (led + 1) % len(s.racks)
	}
	id, _ := s.racks[led].take(s.turn(led))
	placed = append(placed, id)

	// The followers cycle through all racks, but the leader's rack skips its next turn.
	at, sitsOut := s.first, led
	for len(placed) < replicas {
		if at == sitsOut {
			sitsOut = -1
		} else if id, ok := s.racks[at].take(s.turn(at)); ok {
			placed = append(placed, id)
		}
		at = (at + 1) % len(s.racks)
	}
	s.placed++
	s.first = (s.first + 1) % len(s.racks)
	return placed
}

// turn returns the position at which a rack's brokers start for the current partition. For each
// distance from the first rack, including the leader's, a rack uses all its brokers before it
// repeats one.
func (s *stripes) turn(rack int) int {
	distance := (rack - s.first + len(s.racks)) % len(s.racks)
	return s.placed/len(s.racks) + distance
}

func (s *stripes) shuffle() {
	shuffle(s.racks, s.rng)
	for _, r := range s.racks {
		shuffle(r.unfenced.ids, s.rng)
		shuffle(r.fenced.ids, s.rng)
	}
}

func shuffle[T any](list []T, rng Rand) {
	for i := len(list) - 1; i > 0; i-- {
		j := rng.IntN(i + 1)
		list[i], list[j] = list[j], list[i]
	}
}
