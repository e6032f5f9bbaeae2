// Package txnmarker builds the control batch that ends a transaction in a partition (KIP-98).
package txnmarker

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol/batch"
)

// Marker is the outcome of a producer's transaction.
type Marker struct {
	ProducerID       int64
	ProducerEpoch    int16
	CoordinatorEpoch int32
	Commit           bool
}

// Record returns the key and the value of the marker's control record.
func (m Marker) Record() (key, value []byte) {
	k, v := kmsg.ControlRecordKey{Type: kmsg.ControlRecordKeyTypeAbort}, kmsg.EndTxnMarker{CoordinatorEpoch: m.CoordinatorEpoch}
	if m.Commit {
		k.Type = kmsg.ControlRecordKeyTypeCommit
	}
	return k.AppendTo(nil), v.AppendTo(nil)
}

// Batch returns the marker's batch. appendTime is set for a topic with LogAppendTime.
func (m Marker) Batch(now time.Time, appendTime bool) ([]byte, error) {
	builder := batch.NewBuilder(batch.Options{
		Producer:      &batch.Producer{ID: m.ProducerID, Epoch: m.ProducerEpoch, BaseSequence: -1},
		Transactional: true, Control: true, AppendTime: appendTime,
	})
	key, value := m.Record()
	builder.Append(batch.Record{Key: key, Value: value, Timestamp: now.UnixMilli()})
	return builder.Build()
}
