package txnstate

import "sync/atomic"

// Estimated heap bytes of each object, without its strings.
const (
	transactionOverhead = 176
	partitionOverhead   = 32
)

// Memory limits the state of all transactional IDs on a broker. Its machines share it.
//
// New IDs are refused once three quarters are used, which leaves room for the transactions
// of existing ones. Ending a transaction is never refused, and a partition is always loaded
// in full.
type Memory struct {
	limit int64
	used  atomic.Int64
}

// NewMemory returns a limit of the given number of bytes.
func NewMemory(limit int64) *Memory { return &Memory{limit: limit} }

func (x *transaction) size(id string) int64 {
	size := transactionOverhead + len(id) + partitionOverhead*len(x.partitions)
	for _, tp := range x.partitions {
		size += len(tp.Topic)
	}
	return int64(size)
}

// mayGrow reports whether the ID may get the state next.
func (m *Machine) mayGrow(id string, next *transaction) bool {
	memory := m.cfg.Memory
	limit, growth := memory.limit/4*3, next.size(id)
	if old := m.transactions[id]; old != nil {
		limit, growth = memory.limit, growth-old.size(id)
	}
	used := memory.used.Load()
	if used+growth <= limit {
		return true
	}
	m.log.Warn().Str("transactional_id", id).Int64("used_bytes", used).Int64("limit_bytes", memory.limit).
		Msg("refused a request at the memory limit for transactions; reuse transactional IDs, lower transactional.id.expiration.ms or give the broker more memory")
	return false
}

func (m *Machine) put(id string, next transaction) {
	x := m.transactions[id]
	growth := next.size(id)
	if x == nil {
		x = new(transaction)
		m.transactions[id] = x
	} else {
		growth -= x.size(id)
	}
	*x = next
	m.cfg.Memory.used.Add(growth)
}

func (m *Machine) remove(id string) {
	if x := m.transactions[id]; x != nil {
		m.cfg.Memory.used.Add(-x.size(id))
		delete(m.transactions, id)
	}
}

// Release implements coordinator.Releaser.
func (m *Machine) Release() {
	for id := range m.transactions {
		m.remove(id)
	}
}
