package mirrorgroups

import (
	"fmt"

	"github.com/klamm/klamm/protocol"
)

// isContested reports whether a group has used a partition on both clusters.
func (p Position) isContested(source Position) bool {
	return p.Standing == Conflict || (p.Standing == Moved && p.SourceOffset != source.Offset)
}

// conflictsWith reports whether continuing here could skip or repeat records, even with all records of the source.
// Equal offsets need no operator, but only a round may settle them: a source that passes the offset of a trial
// has written output before it, which a failover could still lose.
func (p Position) conflictsWith(source Position) bool {
	return p.isContested(source) && p.Offset != source.Offset
}

// Conflicts returns the positions in conflict, each with the source's offset as its SourceOffset. Without
// the source, or without its complete positions, it includes the conflicts that earlier rounds have recorded.
func (l *Local) Conflicts(source *Source) []Position {
	var theirs Positions
	if source != nil {
		theirs = source.Positions
	}
	conflicts := l.Positions.Select(func(own Position) bool {
		if there, exists := theirs[own.Key]; exists {
			return own.conflictsWith(there)
		}
		return own.Standing == Conflict && (source == nil || source.Err != nil)
	})
	for i, own := range conflicts {
		if there, exists := theirs[own.Key]; exists {
			conflicts[i].SourceOffset = there.Offset
		}
	}
	return conflicts
}

// ConflictText describes one of Conflicts for the operator of a mirror.
func (p Position) ConflictText(mirror string) string {
	there := "at another"
	if p.SourceOffset != NoOffset {
		there = fmt.Sprint("at ", p.SourceOffset)
	}
	return fmt.Sprintf("group %.250q is in conflict, because it has used %s on both clusters: it is at offset %d here, and %s on the source; "+
		"choose a side with klamm mirror resolve %s", p.Group, p.TopicPartition(), p.Offset, there, mirror)
}

// OfAnotherType returns the groups that are share groups on only one of the clusters. They take no copies.
func (l *Local) OfAnotherType(source *Source) []Text {
	isShare := make(map[Text]bool)
	for key := range l.Positions {
		isShare[key.Group] = key.Share
	}
	return source.Positions.Groups(func(there Position) bool {
		share, exists := isShare[there.Group]
		return exists && share != there.Share
	})
}

// HasDeleted reports whether a position is the copy of one that the source no longer has. Rounds keep it until
// it expires, because the source may have lost it by accident.
func (s *Source) HasDeleted(here Position) bool {
	_, exists := s.Positions[here.Key]
	wasRead := s.Err == nil && s.selection.Group != nil && s.selection.Group(string(here.Group)) && !s.Hidden[here.Group]
	return wasRead && !exists && !here.IsOwn()
}

// Moved returns the groups that have come from the source, have their own position somewhere, and are not in conflict.
// The source may be nil.
func (l *Local) Moved(source *Source) []Text {
	isFromSource := make(map[Text]bool)
	for key, p := range l.Positions {
		isFromSource[key.Group] = isFromSource[key.Group] || p.SourceOffset != NoOffset || p.Standing == Chosen
	}
	for _, p := range l.Conflicts(source) {
		delete(isFromSource, p.Group)
	}
	return l.Positions.Groups(func(p Position) bool { return p.IsOwn() && isFromSource[p.Group] })
}

func copyAt(p Position, action Action, offset int64) Change {
	c := Change{action, Position{Key: p.Key, Offset: offset}}
	if offset == p.Offset { // the metadata belongs to its offset
		c.Metadata = p.Metadata
	}
	return c
}

func mark(p Position, standing Standing, sourceOffset int64) Change {
	return Change{Mark, Position{Key: p.Key, Standing: standing, SourceOffset: sourceOffset}}
}

// LogStarts returns a partition's log start offset here, or 0 if that is unknown.
type LogStarts func(protocol.TopicPartition) int64

// Maintain returns the changes that need not wait for any records, because they let no group skip one.
//
// A group that has no position here gets the log start. After a failover it would otherwise follow
// auto.offset.reset, which skips to the end by default.
func (l *Local) Maintain(source *Source, logStart LogStarts) (changes []Change) {
	for key, there := range source.Positions {
		if _, exists := l.Positions[key]; !exists && l.Knows(key.Group) {
			changes = append(changes, copyAt(there, Copy, min(there.Offset, logStart(key.TopicPartition()))))
		}
	}
	for key, here := range l.Positions {
		there, exists := source.Positions[key]
		if !exists && source.Err != nil {
			continue
		}
		if change, needed := here.maintain(there, exists); needed {
			changes = append(changes, change)
		}
	}
	return changes
}

func (p Position) maintain(there Position, existsThere bool) (_ Change, needed bool) {
	switch {
	case !existsThere && p.IsOwn():
		return mark(p, Moved, NoOffset), p.Standing != Moved
	case !existsThere:
		// A copy expires only here, so never while the source is down.
		return Change{Delete, Position{Key: p.Key}}, p.Expired
	case p.isContested(there):
		return mark(p, Conflict, min(p.SourceOffset, there.Offset)), p.Standing != Conflict || there.Offset < p.SourceOffset
	case p.IsOwn():
		return mark(p, Moved, there.Offset), p.Standing != Moved || p.SourceOffset != there.Offset
	case there.Offset < p.Offset:
		return copyAt(there, Copy, there.Offset), true
	}
	return copyAt(p, Copy, p.Offset), p.Stale
}

// Advance returns the changes that bring the groups to some positions that the source had. The caller must have
// the records from before these positions. Those that the source has taken back since then are left out.
func (l *Local) Advance(source *Source, reached Positions) (changes []Change) {
	for key, target := range reached {
		there, existsThere := source.Positions[key]
		here, existsHere := l.Positions[key]
		switch {
		case !l.Knows(key.Group), existsThere && there.Offset < target.Offset:
		case existsThere && here.isContested(there) && here.Offset == there.Offset && here.Offset == target.Offset:
			changes = append(changes, mark(here, Moved, target.Offset))
		case here.IsOwn():
			if existsThere && here.isContested(there) && here.SourceOffset != target.Offset {
				changes = append(changes, mark(here, Conflict, target.Offset))
			}
		case !existsHere || here.Offset != target.Offset || here.Metadata != target.Metadata:
			changes = append(changes, copyAt(target, Copy, target.Offset))
		}
	}
	return changes
}

// Floors returns the offsets that the log starts here must not pass, because a group would still continue
// from them after a failover. The source may have deleted those records once the group had read them there.
func (l *Local) Floors(source *Source) map[protocol.TopicPartition]int64 {
	floors := make(map[protocol.TopicPartition]int64)
	for key, there := range source.Positions {
		here := l.Positions[key] // without a position, the group needs the whole log
		needed := here.Offset
		if here.isContested(there) {
			needed = here.SourceOffset
		} else if here.IsOwn() {
			continue
		}
		floor, exists := floors[key.TopicPartition()]
		if needed < there.Offset && (!exists || needed < floor) {
			floors[key.TopicPartition()] = max(needed, 0)
		}
	}
	return floors
}

// Resolve returns the change that ends a conflict.
func (p Position) Resolve(keepHere bool, logStart LogStarts) Change {
	if keepHere {
		return mark(p, Chosen, NoOffset)
	}
	return copyAt(p, Replace, max(p.SourceOffset, logStart(p.TopicPartition())))
}
