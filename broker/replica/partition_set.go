package replica

import (
	"maps"
	"slices"
	"sync"
)

// partitionSet holds a value for some of the replicas. Its lock is a leaf.
type partitionSet[V any] struct {
	mu     sync.Mutex
	values map[*Partition]V
}

// add sets a replica's value and reports whether it had none.
func (s *partitionSet[V]) add(p *Partition, value V) (first bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.values == nil {
		s.values = map[*Partition]V{}
	}
	_, had := s.values[p]
	s.values[p] = value
	return !had
}

// remove reports whether the replica was in the set.
func (s *partitionSet[V]) remove(p *Partition) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, had := s.values[p]
	delete(s.values, p)
	return had
}

func (s *partitionSet[V]) get(p *Partition) (value V, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	value, ok = s.values[p]
	return value, ok
}

func (s *partitionSet[V]) has(p *Partition) bool {
	_, ok := s.get(p)
	return ok
}

func (s *partitionSet[V]) isEmpty() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.values) == 0
}

// all returns a copy.
func (s *partitionSet[V]) all() map[*Partition]V {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.values)
}

// sortedPartitions returns the keys by topic and partition, so that runs repeat.
func sortedPartitions[V any](values map[*Partition]V) []*Partition {
	return slices.SortedFunc(maps.Keys(values), func(a, b *Partition) int { return a.tp.Compare(b.tp) })
}
