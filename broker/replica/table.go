package replica

import (
	"iter"
	"sync"
)

// partitionTable holds the partitions of a broker. Every request uses it, so a lookup takes no lock
// and does not wait for a metadata change.
type partitionTable struct{ byKey sync.Map }

func (t *partitionTable) get(key partitionKey) (*Partition, bool) {
	value, _ := t.byKey.Load(key)
	p, ok := value.(*Partition)
	return p, ok
}

func (t *partitionTable) add(key partitionKey, p *Partition) { t.byKey.Store(key, p) }

func (t *partitionTable) remove(key partitionKey) { t.byKey.Delete(key) }

func (t *partitionTable) all() iter.Seq[*Partition] {
	return func(yield func(*Partition) bool) {
		for _, p := range t.byKey.Range {
			if !yield(p.(*Partition)) {
				return
			}
		}
	}
}
