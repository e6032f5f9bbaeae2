package record

import (
	"fmt"
	"slices"
	"sync"

	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// EncodeBatch returns one batch of the metadata log that starts at baseOffset and has the
// controller's epoch. The records have the versions that level selects, and all have the same
// timestamp.
func EncodeBatch(recs []Record, level feature.Level, baseOffset int64, epoch protocol.ControllerEpoch, timestampMs int64) batch.Batch {
	b := builders.Get().(*batch.Builder)
	defer builders.Put(b)
	b.Reset(batch.Options{BaseOffset: baseOffset, LeaderEpoch: int32(epoch)})
	var frame []byte
	for _, rec := range recs {
		frame = AppendFrame(frame[:0], rec, level)
		b.Append(batch.Record{Timestamp: timestampMs, Value: frame})
	}
	return slices.Clone(build(b))
}

// builders keep their buffers, which would otherwise grow step by step for every batch.
var builders = sync.Pool{New: func() any { return new(batch.Builder) }}

// EncodeControlBatch returns one batch of control records. Kafka writes the records of one event in
// one batch: LeaderChange, KRaftVersion and Voters for a first epoch; SnapshotHeader, KRaftVersion
// and Voters for a checkpoint.
func EncodeControlBatch(recs []Control, baseOffset int64, epoch protocol.ControllerEpoch, timestampMs int64) batch.Batch {
	b := batch.NewBuilder(batch.Options{BaseOffset: baseOffset, LeaderEpoch: int32(epoch), Control: true})
	var key, value []byte
	for _, c := range recs {
		key, value = AppendControl(key[:0], value[:0], c)
		b.Append(batch.Record{Timestamp: timestampMs, Key: key, Value: value})
	}
	return build(b)
}

func build(b *batch.Builder) batch.Batch {
	out, err := b.Build()
	if err != nil {
		panic(fmt.Sprintf("record: a batch without compression failed to build: %v", err))
	}
	return out
}
