package group

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
)

// offsetName is the key of an offset record.
type offsetName struct {
	group, topic string
	partition    int32
}

// pendingOffsets are the offsets that one open transaction has written. They take
// effect at its commit marker (KIP-98).
type pendingOffsets map[offsetName]pendingOffset

type pendingOffset struct {
	offset    offset
	logOffset int64 // of its record
}

func (m *Machine) addPending(producer int64, name offsetName, o pendingOffset) {
	if m.pending[producer] == nil {
		m.pending[producer] = make(pendingOffsets)
	}
	m.pending[producer][name] = o
}

// supersedePending drops the pending offsets of a key that precede the record at
// the given log offset. The last record of a key wins, not the last marker, because
// that is the record that compaction keeps.
func (m *Machine) supersedePending(name offsetName, logOffset int64) {
	for _, offsets := range m.pending {
		if o, ok := offsets[name]; ok && o.logOffset <= logOffset {
			delete(offsets, name)
		}
	}
}

// replayMarker ends a producer's transaction.
func (m *Machine) replayMarker(rec coordinator.Record) error {
	var key kmsg.ControlRecordKey
	if err := key.ReadFrom(rec.Key); err != nil {
		return fmt.Errorf("key of a transaction marker: %w", err)
	}
	offsets := m.pending[rec.ProducerID]
	switch key.Type {
	case kmsg.ControlRecordKeyTypeAbort:
		delete(m.pending, rec.ProducerID)
	case kmsg.ControlRecordKeyTypeCommit:
		delete(m.pending, rec.ProducerID)
		for name, o := range offsets {
			m.supersedePending(name, o.logOffset)
			m.ensureGroup(name.group).putOffset(name.topic, name.partition, o.offset)
		}
	}
	return nil
}

// warnOpenTransactions names the groups with offsets in a transaction that has no
// marker. They get their last committed offsets, as they would after an abort.
func (m *Machine) warnOpenTransactions() {
	for producer, offsets := range m.pending {
		counts := make(map[string]int)
		for name := range offsets {
			counts[name.group]++
		}
		for group, count := range counts {
			m.log.Warn().Str("group", group).Int64("producer_id", producer).Int("offsets", count).
				Msg("the group has offsets in an open transaction, which klamm cannot complete; serving its last committed offsets")
		}
	}
}
