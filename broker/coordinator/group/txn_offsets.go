package group

import (
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

// Transaction is the producer's transaction that an event belongs to.
type Transaction struct {
	ProducerID    int64
	ProducerEpoch int16
	// Conditions are checked when the event's records are appended.
	Conditions storage.AppendOptions
}

// Marker ends a transaction. The reply is nil or an error.
type Marker struct {
	Transaction
	Commit           bool
	CoordinatorEpoch int32
}

// inTransaction makes the turn's records part of a transaction.
func (t *turn) inTransaction(txn Transaction) {
	t.out.Producer = &batch.Producer{ID: txn.ProducerID, Epoch: txn.ProducerEpoch}
	t.out.Conditions = txn.Conditions
}

func (t *turn) writeMarker(to coordinator.Token, e Marker) {
	t.inTransaction(e.Transaction)
	t.out.Records = append(t.out.Records, coordinator.MarkerRecord(e.Commit, e.CoordinatorEpoch))
	t.out.Mandatory = true
	t.reply(to, nil)
}

// offsetName is the key of an offset record.
type offsetName struct {
	group string
	protocol.TopicPartition
}

// pendingOffset is an offset that takes effect at its transaction's commit marker (KIP-98).
type pendingOffset struct {
	producerID int64
	offset     offset
}

// pendingOffsets holds the offsets of open transactions.
type pendingOffsets struct {
	// byGroup has at most one offset per producer and partition, in the order of the log.
	byGroup    map[string]map[protocol.TopicPartition][]pendingOffset
	byProducer map[int64]map[offsetName]struct{}
	memory     *Memory
	// bytes is what each group's pending offsets are charged in memory.
	bytes map[string]int
}

func newPendingOffsets(memory *Memory) *pendingOffsets {
	return &pendingOffsets{
		byGroup:    make(map[string]map[protocol.TopicPartition][]pendingOffset),
		byProducer: make(map[int64]map[offsetName]struct{}),
		memory:     memory, bytes: make(map[string]int),
	}
}

func (p *pendingOffsets) of(name offsetName) []pendingOffset {
	return p.byGroup[name.group][name.TopicPartition]
}

func (p *pendingOffsets) has(group, topic string, partition int32) bool {
	return len(p.byGroup[group][protocol.TopicPartition{Topic: topic, Partition: partition}]) > 0
}

func (p *pendingOffsets) index(name offsetName, producerID int64) int {
	return slices.IndexFunc(p.of(name), func(o pendingOffset) bool { return o.producerID == producerID })
}

// partitions returns a group's partitions with pending offsets, sorted.
func (p *pendingOffsets) partitions(group string) []protocol.TopicPartition {
	return slices.SortedFunc(maps.Keys(p.byGroup[group]), protocol.TopicPartition.Compare)
}

func (p *pendingOffsets) add(name offsetName, o pendingOffset) {
	if i := p.index(name, o.producerID); i >= 0 {
		p.remove(name, i, i+1)
	}
	if p.byGroup[name.group] == nil {
		p.byGroup[name.group] = make(map[protocol.TopicPartition][]pendingOffset)
	}
	if p.byProducer[o.producerID] == nil {
		p.byProducer[o.producerID] = make(map[offsetName]struct{})
	}
	p.byGroup[name.group][name.TopicPartition] = append(p.of(name), o)
	p.byProducer[o.producerID][name] = struct{}{}
	p.charge(name.group, pendingSize(name.group, name.Topic, o.offset.metadata))
}

// remove drops the pending offsets from i to j, exclusive, of one key.
func (p *pendingOffsets) remove(name offsetName, i, j int) {
	offsets := p.of(name)
	for _, o := range offsets[i:j] {
		p.charge(name.group, -pendingSize(name.group, name.Topic, o.offset.metadata))
		delete(p.byProducer[o.producerID], name)
		if len(p.byProducer[o.producerID]) == 0 {
			delete(p.byProducer, o.producerID)
		}
	}
	if rest := slices.Delete(offsets, i, j); len(rest) > 0 {
		p.byGroup[name.group][name.TopicPartition] = rest
		return
	}
	delete(p.byGroup[name.group], name.TopicPartition)
	if len(p.byGroup[name.group]) == 0 {
		delete(p.byGroup, name.group)
	}
}

// supersede drops all pending offsets of a key. The last record of a key wins, not the last
// marker, because that is the record that compaction keeps.
func (p *pendingOffsets) supersede(name offsetName) {
	if n := len(p.of(name)); n > 0 {
		p.remove(name, 0, n)
	}
}

func (p *pendingOffsets) charge(group string, bytes int) {
	p.memory.Add(int64(bytes))
	if p.bytes[group] += bytes; p.bytes[group] == 0 {
		delete(p.bytes, group)
	}
}

func (p *pendingOffsets) release() {
	for group, bytes := range p.bytes {
		p.charge(group, -bytes)
	}
}

// replayMarker ends a producer's transaction.
func (m *Machine) replayMarker(rec coordinator.Record) error {
	var key kmsg.ControlRecordKey
	if err := key.ReadFrom(rec.Key); err != nil {
		return fmt.Errorf("key of a transaction marker: %w", err)
	}
	for name := range m.pending.byProducer[rec.ProducerID] {
		i := m.pending.index(name, rec.ProducerID)
		switch key.Type {
		case kmsg.ControlRecordKeyTypeAbort:
			m.pending.remove(name, i, i+1)
		case kmsg.ControlRecordKeyTypeCommit:
			m.ensureGroup(name.group)
			m.noteChange(name, rec)
			m.offsets.put(name, m.pending.of(name)[i].offset)
			m.pending.remove(name, 0, i+1) // it supersedes the earlier ones
		}
	}
	return nil
}
