package group

import (
	"cmp"
	"iter"
	"slices"

	"github.com/klamm/klamm/protocol"
)

// role is how a member holds a unit. Partitions are always active.
type role int8

const (
	active role = iota
	standby
	warmup
)

// unit is what members are assigned: a partition, or a streams task in one role.
type unit struct {
	// source is a topic ID as a string of 16 bytes, or a subtopology ID.
	source    string
	partition int32
	role      role
}

func topicSource(id protocol.UUID) string { return string(id[:]) }

func sourceTopic(source string) protocol.UUID { return protocol.UUID([]byte(source)) }

func (u unit) as(r role) unit { return unit{u.source, u.partition, r} }

func (u unit) compare(v unit) int {
	return cmp.Or(cmp.Compare(u.role, v.role), cmp.Compare(u.source, v.source), cmp.Compare(u.partition, v.partition))
}

// grant is a unit and the member epoch in which it was assigned. A member may commit offsets
// for it with any epoch since then (KIP-1251).
type grant struct {
	unit
	epoch int32
}

// assignment is a set of grants, sorted by unit. It is never modified, so tasks may share it.
type assignment []grant

// newAssignment sorts grants in place and drops repeated units.
func newAssignment(grants []grant) assignment {
	slices.SortFunc(grants, func(a, b grant) int { return a.compare(b.unit) })
	return slices.CompactFunc(grants, sameUnit)
}

func sameUnit(a, b grant) bool { return a.unit == b.unit }

// appendGrants adds partitions of one source. epochs is used if it has one per partition.
func appendGrants(grants []grant, r role, source string, partitions, epochs []int32, fallback int32) []grant {
	for i, partition := range partitions {
		g := grant{unit{source, partition, r}, fallback}
		if len(epochs) == len(partitions) {
			g.epoch = epochs[i]
		}
		grants = append(grants, g)
	}
	return grants
}

func (a assignment) find(u unit) (grant, bool) {
	if i, ok := slices.BinarySearchFunc(a, u, grant.compare); ok {
		return a[i], true
	}
	return grant{}, false
}

func (a assignment) has(u unit) bool {
	_, ok := a.find(u)
	return ok
}

func (a assignment) sameUnits(b assignment) bool { return slices.EqualFunc(a, b, sameUnit) }

func (a assignment) overlaps(b assignment) bool {
	return slices.ContainsFunc(a, func(g grant) bool { return b.has(g.unit) })
}

func (a assignment) within(b assignment) bool {
	return !slices.ContainsFunc(a, func(g grant) bool { return !b.has(g.unit) })
}

func (a assignment) with(b assignment) assignment { return newAssignment(slices.Concat(a, b)) }

// split returns the grants for which keep is true, and the others.
func (a assignment) split(keep func(unit) bool) (kept, rest assignment) {
	for _, g := range a {
		if keep(g.unit) {
			kept = append(kept, g)
		} else {
			rest = append(rest, g)
		}
	}
	return kept, rest
}

// bySource returns the grants of one role, source by source.
func (a assignment) bySource(r role) iter.Seq2[string, assignment] {
	return func(yield func(string, assignment) bool) {
		for rest := a; len(rest) > 0; {
			first, n := rest[0], 1
			for n < len(rest) && rest[n].role == first.role && rest[n].source == first.source {
				n++
			}
			if first.role == r && !yield(first.source, rest[:n]) {
				return
			}
			rest = rest[n:]
		}
	}
}

func (a assignment) partitions() []int32 {
	partitions := make([]int32, len(a))
	for i, g := range a {
		partitions[i] = g.partition
	}
	return partitions
}

func (a assignment) epochs() []int32 {
	epochs := make([]int32, len(a))
	for i, g := range a {
		epochs[i] = g.epoch
	}
	return epochs
}
