package txnstate

import (
	"iter"

	"github.com/klamm/klamm/broker/coordinator"
)

// Estimated heap bytes of each object, without its strings.
const (
	transactionOverhead = 176
	partitionOverhead   = 32
	openOverhead        = 192 // the timer of the timeout, whose key repeats the ID
)

// fewPartitions is the most partitions with which a transaction may grow into the last quarter of
// the limit. Large ones would otherwise fill it, and keep all others from beginning.
const fewPartitions = 64

func (x *transaction) size(id string) int64 {
	size := transactionOverhead + len(id) + partitionOverhead*len(x.partitions)
	if x.state.Open() {
		size += openOverhead + len(id)
	}
	for _, tp := range x.partitions {
		size += len(tp.Topic)
	}
	return int64(size)
}

// mayGrow reports whether the ID may get the state next. Ending a transaction does not ask.
func (m *Machine) mayGrow(id string, next *transaction) bool {
	growth, old := next.size(id), m.transactions[id]
	if old != nil {
		growth -= old.size(id)
	}
	if m.cfg.Memory.Admits(growth, old == nil || len(next.partitions) > fewPartitions) {
		return true
	}
	m.cfg.Memory.Refuse()
	m.log.Warn().Str("transactional_id", id).EmbedObject(m.cfg.Memory).
		Msg("refused a request at the memory limit for transactions; end open transactions or give the broker more memory")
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
	m.cfg.Memory.Add(growth)
}

func (m *Machine) remove(id string) {
	if x := m.transactions[id]; x != nil {
		m.cfg.Memory.Add(-x.size(id))
		delete(m.transactions, id)
	}
}

var _ coordinator.Sizer = (*Machine)(nil)

// Sizes implements coordinator.Sizer.
func (m *Machine) Sizes() iter.Seq2[string, int64] {
	return func(yield func(string, int64) bool) {
		for id, x := range m.transactions {
			if !yield(id, x.size(id)) {
				return
			}
		}
	}
}

var _ coordinator.Releaser = (*Machine)(nil)

// Release implements coordinator.Releaser.
func (m *Machine) Release() {
	for id := range m.transactions {
		m.remove(id)
	}
}
