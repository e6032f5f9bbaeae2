package group

import (
	"iter"
	"maps"
	"slices"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/protocol"
)

// anyGroup is a classic or a modern group, as offsets and listings see it.
type anyGroup interface {
	summary() summary
	// size is what it is charged in memory, without its offsets.
	size() int
	validateCommit(*Commit) error
	checkOffsetDelete() error
	isSubscribed(topic string) bool
	// isExpired reports whether an offset has been kept for long enough.
	isExpired(topic string, o offset, nowMs, retentionMs int64) bool
	// mayExpire reports whether the group is deleted once it has no offsets.
	mayExpire() bool
	tombstones() []coordinator.Record
}

type summary struct {
	kind, protocolType string
	state              state
	members            int
}

func (g *group) summary() summary { return summary{Classic, g.protocolType, g.state, len(g.members)} }

func (g *modernGroup) summary() summary {
	return summary{g.kind, g.kind, g.currentState(), len(g.members)}
}

func (g *group) checkOffsetDelete() error {
	if g.state != empty && g.protocolType != consumerType {
		return protocol.ErrNonEmptyGroup
	}
	return nil
}

func (g *group) mayExpire() bool { return g.state == empty && len(g.pendingJoin) == 0 }

func (g *group) tombstones() []coordinator.Record {
	return []coordinator.Record{groupTombstone(g.name)}
}

// find returns the named group, or nil. A name belongs to at most one.
func (m *Machine) find(name string) anyGroup {
	if g := m.modern[name]; g != nil {
		return g
	}
	if g := m.groups[name]; g != nil {
		return g
	}
	return nil
}

// names returns those of all groups, sorted.
func (m *Machine) names() []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(m.groups)), maps.Keys(m.modern))
	slices.Sort(names)
	return names
}

var _ coordinator.KeyLister = (*Machine)(nil)

// StoredKeys implements coordinator.KeyLister. Of a group, only the offsets outlast its clients.
func (m *Machine) StoredKeys() iter.Seq[string] { return maps.Keys(m.offsets.byGroup) }

// all returns the groups by name.
func (m *Machine) all() iter.Seq2[string, anyGroup] {
	return func(yield func(string, anyGroup) bool) {
		for _, name := range m.names() {
			if !yield(name, m.find(name)) {
				return
			}
		}
	}
}

// ensureGroup creates an empty classic group if the name has none. Offsets need a group.
func (m *Machine) ensureGroup(name string) {
	if m.find(name) == nil {
		m.resetGroup(name)
	}
}

// keepOnlyOffsets follows the tombstone of a group. Offsets have tombstones of their own, and stay
// when a group changes its protocol.
func (m *Machine) keepOnlyOffsets(name string) {
	if m.offsets.of(name) != nil {
		m.ensureGroup(name)
	}
}
