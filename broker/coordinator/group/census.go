package group

import (
	"sync/atomic"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/internal/cluster/mirrorgroups"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
)

// Count asks for a Census.
type Count struct{}

// Census is how many groups a coordinator has, and what is in them.
type Census struct {
	States  map[string]int            // classic groups by state
	Types   map[string]map[string]int // all groups by type and state
	Offsets int                       // of partitions
	Members map[string]int            // by group, of those that have some
}

func (t *turn) count(to coordinator.Token) {
	c := Census{Members: make(map[string]int), Types: map[string]map[string]int{Classic: {}, Consumer: {}, Share: {}, Streams: {}}}
	c.States = c.Types[Classic]
	for name, g := range t.all() {
		s := g.summary()
		c.Types[s.kind][string(s.state)]++
		if s.members > 0 {
			c.Members[name] = s.members
		}
		for _, offsets := range t.offsets.of(name) {
			c.Offsets += len(offsets)
		}
	}
	t.report(to, c)
}

// Rebalances counts the rebalances of a broker's groups: the generations of classic groups, and
// the group epochs of the others. Its machines share it.
type Rebalances struct{ Classic, Consumer, Share, Streams atomic.Int64 }

func (r *Rebalances) count(kind string) {
	switch kind {
	case Classic:
		r.Classic.Add(1)
	case Consumer:
		r.Consumer.Add(1)
	case Share:
		r.Share.Add(1)
	case Streams:
		r.Streams.Add(1)
	}
}

// ListOffsets gets a []GroupOffsets, sorted by group, with every group that has a position.
type ListOffsets struct{}

// GroupOffsets is the position of one group.
type GroupOffsets struct {
	Group, Type string
	Members     int
	// LastActiveMs is the time of the group's last commit, or that at which its last member left,
	// whichever is later. It has no meaning while the group has members.
	LastActiveMs int64
	// Offsets are the committed ones. For a share group they name its initialized partitions and
	// are −1, because the share coordinators have the offsets.
	Offsets []FoundOffset
}

func (t *turn) listOffsets(to coordinator.Token) {
	var all []GroupOffsets
	for name, g := range t.all() {
		s := g.summary()
		r := GroupOffsets{Group: name, Type: s.kind, Members: s.members, Offsets: t.allOffsets(name)}
		r.LastActiveMs = t.lastActiveMs(name)
		if s.kind == Share {
			for _, topic := range t.modern[name].share.initialized.sorted() {
				for _, p := range topic.Partitions {
					r.Offsets = append(r.Offsets, noCommit.found(TopicIDPartition{topic.TopicName, topic.TopicID, p}))
				}
			}
		}
		if len(r.Offsets) > 0 {
			all = append(all, r)
		}
	}
	t.report(to, all)
}

func (m *Machine) lastActiveMs(name string) (lastMs int64) {
	if g := m.modern[name]; g != nil {
		lastMs = g.emptySinceMs
	} else {
		lastMs = m.groups[name].sinceMs
	}
	for topic, offsets := range m.offsets.of(name) {
		var copiedMs int64
		for _, o := range offsets {
			if o.origin.standing == mirrorgroups.Copied {
				copiedMs = max(copiedMs, o.commitMs)
			} else {
				lastMs = max(lastMs, o.commitMs)
			}
		}
		// A mirror also refreshes the offsets of groups that are dead on its source. The source has the alerts for the others.
		if copiedMs > lastMs && !mirrorstate.TopicOf(m.cfg.Broker.Image(), topic).State.IsReadOnly() {
			lastMs = copiedMs
		}
	}
	return lastMs
}
