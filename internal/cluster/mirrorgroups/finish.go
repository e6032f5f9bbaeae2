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
			return nil, fmt.Errorf("group %.250q does not have the offset %d in %s, although it was written", first.Group, first.Offset, first.TopicPartition())
		}
		here.final = true
		if err := here.Write(ctx, c, changes); err != nil {
			return nil, err
		}
	}
}

// FailOver writes the positions from which no group skips a record. The topics must be paused by that failover,
// so that their log starts stand still. It does what it can before it returns an error, and can be repeated.
func FailOver(ctx context.Context, c Cluster, topics TopicIDs, logStart LogStarts) error {
	here := ReadLocal(ctx, c, topics)
	here.final = true
	return cmp.Or(here.Write(ctx, c, here.forFailover(logStart)), here.Err)
}
