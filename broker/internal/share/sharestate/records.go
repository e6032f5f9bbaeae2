package sharestate

import (
	"bytes"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/group/grouprecord"
	"github.com/klamm/klamm/broker/internal/proof"
	"github.com/klamm/klamm/protocol"
)

// A key is its type (int16), the group ID (int16 length), the topic ID and the partition (int32).
const (
	snapshotType int16 = 0
	updateType   int16 = 1
)

// snapshotValue is Kafka's ShareSnapshotValue, in the encoding of package grouprecord.
type snapshotValue struct {
	SnapshotEpoch, StateEpoch       int32
	LeaderEpoch                     protocol.LeaderEpoch
	StartOffset                     int64
	CreateTimestamp, WriteTimestamp int64
	StateBatches                    []Batch
	DeliveryCompleteCount           int32 `kafka:"tag=0,default=-1"`
}

// updateValue is Kafka's ShareUpdateValue. A leader epoch or start offset of −1 is no change.
type updateValue struct {
	SnapshotEpoch         int32
	LeaderEpoch           protocol.LeaderEpoch
	StartOffset           int64
	StateBatches          []Batch
	DeliveryCompleteCount int32 `kafka:"tag=0,default=-1"`
}

func (k Key) encode(kind int16) []byte {
	p := kbin.AppendString(kbin.AppendInt16(make([]byte, 0, 24+len(k.Group)), kind), k.Group)
	return kbin.AppendInt32(kbin.AppendUuid(p, k.TopicID), k.Index)
}

func decodeKey(p []byte) (kind int16, key Key, ok bool) {
	r := kbin.Reader{Src: p}
	kind, key.Group, key.TopicID, key.Index = r.Int16(), r.String(), r.Uuid(), r.Int32()
	return kind, key, r.Ok() && (kind == snapshotType || kind == updateType)
}

func snapshotRecord(key Key, e *entry) coordinator.Record {
	return coordinator.Record{Key: key.encode(snapshotType), Value: grouprecord.Encode(&snapshotValue{
		e.snapshotEpoch, e.StateEpoch, e.LeaderEpoch, e.StartOffset, e.createMs, e.writeMs, e.Batches, e.Complete,
	})}
}

func updateRecord(key Key, e *entry, changed []Batch) coordinator.Record {
	return coordinator.Record{Key: key.encode(updateType), Value: grouprecord.Encode(&updateValue{
		e.snapshotEpoch, e.LeaderEpoch, e.StartOffset, changed, e.Complete,
	})}
}

func tombstone(key Key) coordinator.Record { return coordinator.Record{Key: key.encode(snapshotType)} }

var barrierKey = proof.BarrierKey(protocol.ShareGroupStateTopic)

var errInvalidState = errors.New("the start offset or a state batch is invalid")

func checkStored(start int64, batches []Batch) error {
	if start < Unset || slices.ContainsFunc(batches, func(b Batch) bool { return !b.valid() }) {
		return errInvalidState
	}
	return nil
}

// Replay implements coordinator.Machine. As in Kafka, records of unknown types are skipped.
func (m *Machine) Replay(rec coordinator.Record) {
	m.lastOffset = rec.Offset
	if bytes.Equal(rec.Key, barrierKey) {
		m.barrierOffset = rec.Offset
		return
	}
	kind, key, ok := decodeKey(rec.Key)
	if !ok || rec.Control || (rec.Value == nil && kind == updateType) {
		return
	}
	// After pruning, updates may come before their share partition's first snapshot.
	next := &entry{State: State{StartOffset: Unset}, snapshotOffset: rec.Offset}
	var err error
	switch old := m.entries[key]; {
	case rec.Value == nil:
		next = nil
	case kind == snapshotType:
		err = next.loadSnapshot(rec.Value)
		next.wasUpdated = old != nil && old.wasUpdated && old.StateEpoch == next.StateEpoch
	case old != nil:
		*next = *old
		fallthrough
	default:
		err = next.applyUpdate(rec.Value)
	}
	if err != nil {
		next.undecodable = true
		m.log.Error().Err(err).Str("group", key.Group).Int64("offset", rec.Offset).
			Msg("cannot decode a record of __share_group_state; its share partition is unavailable until its offsets are reset")
	}
	m.put(key, next)
}

func (e *entry) loadSnapshot(value []byte) error {
	v, err := grouprecord.Decode[snapshotValue](value)
	if err == nil {
		err = checkStored(v.StartOffset, v.StateBatches)
	}
	if err != nil {
		return err
	}
	e.State = State{v.StateEpoch, v.LeaderEpoch, v.StartOffset, v.DeliveryCompleteCount, normalize(v.StateBatches, v.StartOffset)}
	e.snapshotEpoch, e.createMs, e.writeMs = v.SnapshotEpoch, v.CreateTimestamp, v.WriteTimestamp
	return nil
}

func (e *entry) applyUpdate(value []byte) error {
	v, err := grouprecord.Decode[updateValue](value)
	if err == nil {
		err = checkStored(v.StartOffset, v.StateBatches)
	}
	if err != nil {
		return err
	}
	if v.LeaderEpoch != -1 {
		e.LeaderEpoch = v.LeaderEpoch
	}
	if v.StartOffset != Unset {
		e.StartOffset = v.StartOffset
	}
	e.Complete, e.Batches = v.DeliveryCompleteCount, Merge(e.Batches, normalize(v.StateBatches, e.StartOffset), e.StartOffset)
	e.updates++
	e.wasUpdated = true
	return nil
}
