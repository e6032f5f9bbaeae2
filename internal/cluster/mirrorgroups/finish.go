package mirrorgroups

import (
	"cmp"
	"context"
	"fmt"
)

// Finish writes the final positions of a promotion, and reads them back. The topics must be paused by that promotion,
// with all records of the source. It writes nothing if there are conflicts. After an error it can be repeated.
func Finish(ctx context.Context, c Cluster, topics TopicIDs, source *Source) (conflicts []Position, _ error) {
	for written := false; ; written = true {
		here := ReadLocal(ctx, c, topics).WithCoordinators(ctx, c, source)
		for key := range source.Positions {
			if !here.Knows(key.Group) {
				return nil, here.Err
			}
		}
		if conflicts := here.Conflicts(source); len(conflicts) > 0 {
			return conflicts, nil
		}
		changes := Sort(here.forPromotion(source))
		switch {
		case len(changes) == 0:
			return nil, nil
		case written:
			first := changes[0]
			return nil, fmt.Errorf("group %.250q does not have the source's position in %s, although it was written", first.Group, first.TopicPartition())
		}
		here.final = true
		if err := here.Write(ctx, c, changes); err != nil {
			return nil, err
		}
	}
}

// forPromotion returns the changes that are still missing for the final positions of a quiet source.
func (l *Local) forPromotion(source *Source) []Change {
	changes := l.Advance(source, source.Positions)
	for key, here := range l.Positions {
		there, exists := source.Positions[key]
		if source.HasDeleted(here) {
			changes = append(changes, Change{Delete, Position{Key: key}})
		} else if exists && here.Stale && here.Offset == there.Offset && here.Metadata == there.Metadata {
			changes = append(changes, copyAt(there, Copy, there.Offset))
		}
	}
	return changes
}

// Log has the log start offset and the log end offset of a partition.
type Log struct{ Start, End int64 }

// Logs has those of some topics, by partition.
type Logs map[string][]Log

// FailOver writes the positions from which no group skips a record. The topics must be paused by that failover,
// so that their logs stand still. It does what it can before it returns an error, and can be repeated.
func FailOver(ctx context.Context, c Cluster, topics TopicIDs, logs Logs) error {
	here := ReadLocal(ctx, c, topics)
	here.final = true
	return cmp.Or(here.Write(ctx, c, here.forFailover(logs)), here.Err)
}

// forFailover returns the changes after which no group skips a record:
//
//   - A group in conflict gets the lower of its two positions, also in the partitions that were idle on the source.
//   - A position outside its log, as after a gap or during a new copy, moves to the nearer end of the log.
//   - A stale copy is written again, because it could expire before its consumer starts.
func (l *Local) forFailover(logs Logs) []Change {
	inConflict := make(map[Text]bool)
	for _, p := range l.Conflicts(nil) {
		inConflict[p.Group] = true
	}
	changes := l.forOtherPartitions(logs)
	for _, p := range l.Positions {
		if int(p.Partition) >= len(logs[p.Topic]) || (p.IsOwn() && p.InUse) {
			continue
		}
		log, offset, action := logs[p.Topic][p.Partition], p.Offset, Replace
		switch {
		case !p.IsOwn():
			offset, action = max(offset, log.Start), Copy
		case inConflict[p.Group]:
			offset = max(min(offset, p.SourceOffset), log.Start)
		}
		offset = min(offset, log.End)
		if offset != p.Offset || p.Stale {
			changes = append(changes, copyAt(p, action, offset))
		}
	}
	return changes
}

// forOtherPartitions gives a copied group the log start in the partitions of its topics where it has no position.
// Its first commit there may not have been copied.
func (l *Local) forOtherPartitions(logs Logs) (changes []Change) {
	topics := make(map[Key]bool)
	for key, p := range l.Positions {
		if !p.IsOwn() || p.Standing == Conflict {
			topics[Key{Group: key.Group, Topic: key.Topic, Share: key.Share}] = true
		}
	}
	for key := range topics {
		for partition, log := range logs[key.Topic] {
			key.Partition = int32(partition)
			if _, exists := l.Positions[key]; !exists {
				changes = append(changes, Change{Copy, Position{Key: key, Offset: log.Start}})
			}
		}
	}
	return changes
}
