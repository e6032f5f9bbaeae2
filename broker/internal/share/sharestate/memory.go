package sharestate

import (
	"iter"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/protocol"
)

// Estimated heap bytes of each object, without its strings.
const (
	entryBytes = 176
	batchBytes = 24
)

// fewBatches is the most batches with which a share partition may grow into the last quarter of
// the limit. Fragmented ones would otherwise fill it, and fail the writes of all others.
const fewBatches = 64

func sizeOf(key Key, e *entry) int64 {
	if e == nil {
		return 0
	}
	return int64(entryBytes + len(key.Group) + batchBytes*cap(e.Batches))
}

// checkGrowth returns an error if there is no room to replace old by next.
func (m *Machine) checkGrowth(key Key, old, next *entry) error {
	if m.cfg.Memory.Admits(sizeOf(key, next)-sizeOf(key, old), old == nil || len(next.Batches) > fewBatches) {
		return nil
	}
	m.cfg.Memory.Refuse()
	m.log.Warn().Str("group", key.Group).EmbedObject(m.cfg.Memory).
		Msg("refused a request at the memory limit for share state; delete unused share groups or give the broker more memory")
	return protocol.Errorf(protocol.ErrCoordinatorNotAvailable, "The share coordinator has reached its memory limit.")
}

// put stores an entry, or removes it if e is nil.
func (m *Machine) put(key Key, e *entry) {
	m.cfg.Memory.Add(sizeOf(key, e) - sizeOf(key, m.entries[key]))
	if e == nil {
		delete(m.entries, key)
	} else {
		m.entries[key] = e
	}
}

var _ coordinator.Sizer = (*Machine)(nil)

// Sizes implements coordinator.Sizer. The objects are share partitions, under the names of their groups.
func (m *Machine) Sizes() iter.Seq2[string, int64] {
	return func(yield func(string, int64) bool) {
		for key, e := range m.entries {
			if !yield(key.Group, sizeOf(key, e)) {
				return
			}
		}
	}
}

var _ coordinator.Releaser = (*Machine)(nil)

// Release implements coordinator.Releaser.
func (m *Machine) Release() {
	for key := range m.entries {
		m.put(key, nil)
	}
}
