package txnstate

import (
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/protocol"
)

// newestValueVersion is the one with tagged fields (KIP-915).
const newestValueVersion = 1

func recordKey(id string) []byte {
	key := kmsg.TxnMetadataKey{TransactionalID: id}
	return key.AppendTo(make([]byte, 0, 4+len(id)))
}

// record encodes the state at the cluster's transaction.version.
func (x *transaction) record(id string, level int16) coordinator.Record {
	value := kmsg.TxnMetadataValue{
		ProducerID: x.producer.ID, ProducerEpoch: x.producer.Epoch, TimeoutMillis: x.timeoutMs,
		State: kmsg.TransactionState(x.state), LastUpdateTimestamp: x.updateMs, StartTimestamp: x.startMs,
		PreviousProducerID: x.previousID, NextProducerID: x.nextID, NextProducerEpoch: -1, ClientTransactionVersion: x.version,
	}
	if level > 0 || x.version > 0 {
		value.Version = newestValueVersion
	}
	if x.state != Empty {
		value.Topics = []kmsg.TxnMetadataValueTopic{} // not null
	}
	for topic, partitions := range protocol.ByTopic(x.partitions) {
		value.Topics = append(value.Topics, kmsg.TxnMetadataValueTopic{Topic: topic, Partitions: partitions})
	}
	return coordinator.Record{Key: recordKey(id), Value: value.AppendTo(make([]byte, 0, 128))}
}

func decodeValue(raw []byte) (transaction, error) {
	if len(raw) < 2 {
		return transaction{}, fmt.Errorf("the value has %d bytes, expected at least 2", len(raw))
	}
	if version := binary.BigEndian.Uint16(raw); version > newestValueVersion {
		return transaction{}, fmt.Errorf("the value has version %d, the newest known is %d", version, newestValueVersion)
	}
	value := kmsg.NewTxnMetadataValue()
	if err := value.ReadFrom(raw); err != nil {
		return transaction{}, err
	}
	x := transaction{
		producer: Producer{value.ProducerID, value.ProducerEpoch}, previousID: value.PreviousProducerID, nextID: value.NextProducerID,
		startMs: value.StartTimestamp, updateMs: value.LastUpdateTimestamp, timeoutMs: value.TimeoutMillis,
		version: value.ClientTransactionVersion, state: State(value.State), lastEpoch: -1,
	}
	if x.state < Empty || x.state > CompleteAbort || x.producer.ID < 0 || x.producer.Epoch < 0 {
		return transaction{}, fmt.Errorf("invalid state %d, producer ID %d or epoch %d", x.state, x.producer.ID, x.producer.Epoch)
	}
	if x.state.Open() {
		for _, t := range value.Topics {
			for _, partition := range t.Partitions {
				x.partitions = append(x.partitions, protocol.TopicPartition{Topic: t.Topic, Partition: partition})
			}
		}
		x.partitions = sortedSet(x.partitions)
	}
	return x, nil
}

// Replay implements coordinator.Machine. A value that cannot be decoded may hold a commit
// decision, so its transactional ID is refused until another record replaces it.
func (m *Machine) Replay(rec coordinator.Record) {
	var key kmsg.TxnMetadataKey
	if err := key.ReadFrom(rec.Key); err != nil || key.Version != 0 || rec.Control {
		m.log.Warn().Int64("offset", rec.Offset).Msg("skipped a record that has no transactional ID as its key")
		return
	}
	id := key.TransactionalID
	delete(m.undecodable, id)
	if rec.Value == nil {
		m.remove(id)
		return
	}
	x, err := decodeValue(rec.Value)
	if err != nil {
		m.remove(id)
		m.undecodable[id] = fmt.Errorf("record at offset %d: %w", rec.Offset, err)
		return
	}
	// An abort has the cluster's version if the coordinator decided it, so it proves nothing.
	x.ownEpoch = x.state != Empty && x.version >= EpochBumpVersion
	if old := m.transactions[id]; x.state == PrepareAbort || x.state == CompleteAbort {
		x.ownEpoch = x.ownEpoch && old != nil && old.state.Open() && old.ownEpoch
	}
	m.put(id, x)
}
