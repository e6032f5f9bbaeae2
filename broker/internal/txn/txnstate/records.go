package txnstate

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

// newestValueVersion is the one with tagged fields (KIP-915).
const newestValueVersion = 1

// impliedLastEpoch returns the lastEpoch that follows from Kafka's fields: the end of a
// transaction at EpochBumpVersion has raised the epoch by one, or replaced the producer ID.
func (x *transaction) impliedLastEpoch() int16 {
	switch {
	case x.state == Empty || x.state == Ongoing || x.version < EpochBumpVersion:
		return -1
	case x.producer.Epoch == 0 && x.previousID != x.producer.ID:
		return lastClientEpoch
	}
	return x.producer.Epoch - 1
}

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
	// An ongoing transaction shows that the producer has got its epoch.
	if x.state != Ongoing && x.lastEpoch != x.impliedLastEpoch() {
		value.Version = newestValueVersion
		// The record has this field only if the epoch cannot be derived from the others.
		wire.LastEpoch.Set(&value.UnknownTags, binary.BigEndian.AppendUint16(nil, uint16(x.lastEpoch)))
	}
	if x.retired {
		value.Version = newestValueVersion
		wire.Retired.Set(&value.UnknownTags, nil)
	}
	if x.state != Empty {
		value.Topics = []kmsg.TxnMetadataValueTopic{} // not null
	}
	for topic, partitions := range protocol.ByTopic(x.partitions) {
		value.Topics = append(value.Topics, kmsg.TxnMetadataValueTopic{Topic: topic, Partitions: partitions})
	}
	return coordinator.ValueRecord(recordKey(id), value.AppendTo(make([]byte, 0, 128)))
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
		version: value.ClientTransactionVersion, state: State(value.State), retired: wire.Retired.In(&value.UnknownTags),
	}
	x.lastEpoch = x.impliedLastEpoch()
	if field := wire.LastEpoch.Value(&value.UnknownTags); len(field) == 2 {
		x.lastEpoch = int16(binary.BigEndian.Uint16(field))
	}
	if x.state < Empty || x.state > CompleteAbort || x.producer.ID < 0 || x.producer.Epoch < 0 {
		return transaction{}, fmt.Errorf("invalid state %d, producer ID %d or epoch %d", x.state, x.producer.ID, x.producer.Epoch)
	}
	if x.state.Open() {
		for _, t := range value.Topics {
			x.partitions = AppendPartitions(x.partitions, t.Topic, t.Partitions)
		}
		x.partitions = SortedSet(x.partitions)
	}
	return x, nil
}

// stateAt is the position of the state in a value of any version.
const stateAt = 16

// storedID holds the last records of a transactional ID while its partition is loaded. Most
// records are replaced by later ones, and decoding them all would slow down a failover.
type storedID struct {
	value       []byte
	offset      int64
	leaderEpoch protocol.LeaderEpoch
	// ongoing is the last Ongoing value of the same transaction, if the log still has one.
	ongoing []byte
}

func stateOf(value []byte) State {
	if len(value) <= stateAt {
		return Empty
	}
	return State(value[stateAt])
}

// Replay implements coordinator.Machine. Values take effect in Loaded. After that, the machine
// applies its own values, and only tombstones are replayed.
func (m *Machine) Replay(rec coordinator.Record) {
	key := rec.Key
	if len(key) < 4 || binary.BigEndian.Uint32(key) != uint32(len(key)-4) || len(key)-4 > math.MaxInt16 || rec.Control {
		m.log.Warn().Int64("offset", rec.Offset).Msg("skipped a record that has no transactional ID as its key")
		return
	}
	id := key[4:] // after the key type, which is 0, and the length
	if rec.Value == nil {
		delete(m.stored, string(id))
		m.remove(string(id))
		return
	}
	s := m.stored[string(id)]
	if s == nil {
		s = new(storedID)
		m.stored[string(id)] = s
	}
	if stateOf(rec.Value) == Ongoing {
		s.ongoing = rec.Value
	} else if !stateOf(s.value).Open() {
		s.ongoing = nil
	}
	s.value, s.offset, s.leaderEpoch = rec.Value, rec.Offset, rec.LeaderEpoch
}

// decodeStored ends the load. A value that cannot be decoded may hold a commit decision, so
// its transactional ID is refused.
func (m *Machine) decodeStored() {
	lossEpoch := m.lossEpoch()
	for id, s := range m.stored {
		x, err := decodeValue(s.value)
		if err != nil {
			m.undecodable[id] = true
			m.log.Error().Err(err).Str("transactional_id", id).Int64("offset", s.offset).
				Msg("cannot decode the state of a transactional ID, so its requests are refused; use another ID, or let the broker that wrote it coordinate it")
			continue
		}
		x.ownEpoch = x.state != Empty && x.version >= EpochBumpVersion
		if x.state == PrepareAbort || x.state == CompleteAbort {
			// An abort has the cluster's version if the coordinator decided it.
			ongoing, err := decodeValue(s.ongoing)
			x.ownEpoch = x.ownEpoch && err == nil && ongoing.version >= EpochBumpVersion
		}
		if max(s.leaderEpoch, 0) < lossEpoch {
			x.retire()
		}
		m.put(id, x)
	}
	m.stored = nil
}
