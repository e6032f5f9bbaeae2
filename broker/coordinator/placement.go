package coordinator

import (
	"iter"
	"slices"
)

// KeyLister is a Machine that can list the keys of its stored state, as PartitionOf takes them.
type KeyLister interface {
	StoredKeys() iter.Seq[string]
}

// checkPlacement is the event that makes a shard look for keys which belong to another partition, given the topic's
// number of partitions. The machine does not get it.
type checkPlacement struct{ partitions int }

func (s *shard) checkPlacement(check checkPlacement) {
	machine, ok := s.machine.(KeyLister)
	if !ok {
		return
	}
	var found []string
	for key := range machine.StoredKeys() {
		if PartitionOf(key, check.partitions) != s.partition {
			found = append(found, key)
		}
	}
	s.misplaced.Store(&found)
}

// MisplacedKeys returns the sorted keys whose state no client can find, because the topic has gained partitions since
// it was stored. It does not block, so a key that has expired is missing only from the next result.
func (c *Coordinator) MisplacedKeys() (keys []string) {
	for _, s := range c.all() {
		if found := s.misplaced.Load(); found != nil && len(*found) > 0 {
			keys = append(keys, *found...)
			s.tell(checkPlacement{int(c.partitions.Load())})
		}
	}
	slices.Sort(keys)
	return keys
}
