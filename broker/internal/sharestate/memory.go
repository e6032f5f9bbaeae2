package sharestate

import (
	"sync/atomic"

	"github.com/klamm/klamm/protocol"
)

// Estimated heap bytes of each object, without its strings.
const (
	entryBytes = 176
	batchBytes = 24
)

// Memory limits the share state on a broker. Its machines share it.
//
// New share partitions are refused once three quarters are used, which leaves room for the
// batches of existing ones. A partition of the log is always loaded in full.
type Memory struct {
	limit int64
	used  atomic.Int64
}

// NewMemory returns a limit of the given number of bytes.
func NewMemory(limit int64) *Memory { return &Memory{limit: limit} }

func sizeOf(key Key, e *entry) int64 {
	if e == nil {
		return 0
	}
	return int64(entryBytes + len(key.Group) + batchBytes*len(e.Batches))
}

// checkGrowth returns an error if there is no room to replace old by next.
func (m *Machine) checkGrowth(key Key, old, next *entry) error {
	limit, used := m.cfg.Memory.limit, m.cfg.Memory.used.Load()
	if old == nil {
		limit = limit / 4 * 3
	}
	if growth := sizeOf(key, next) - sizeOf(key, old); growth <= 0 || used+growth <= limit {
		return nil
	}
	m.log.Warn().Str("group", key.Group).Int64("used_bytes", used).Int64("limit_bytes", m.cfg.Memory.limit).
		Msg("refused a request at the memory limit for share state; delete unused share groups or give the broker more memory")
	return protocol.Errorf(protocol.ErrCoordinatorNotAvailable, "The share coordinator has reached its memory limit.")
}

// put stores an entry, or removes it if e is nil.
func (m *Machine) put(key Key, e *entry) {
	m.cfg.Memory.used.Add(sizeOf(key, e) - sizeOf(key, m.entries[key]))
	if e == nil {
		delete(m.entries, key)
	} else {
		m.entries[key] = e
	}
}

// Release implements coordinator.Releaser.
func (m *Machine) Release() {
	for key := range m.entries {
		m.put(key, nil)
	}
}
