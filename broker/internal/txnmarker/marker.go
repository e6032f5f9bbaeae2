// Package txnmarker builds the control batch that ends a transaction in a partition (KIP-98).
package txnmarker

import (
	"time"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/protocol/batch"
)

// Marker is the outcome of a producer's transaction.
type Marker struct {
	ProducerID       int64
	ProducerEpoch    int16
	CoordinatorEpoch int32
	Commit           bool
}

// Batch returns the marker's batch. appendTime is set for a topic with LogAppendTime.
func (m Marker) Batch(now time.Time, appendTime bool) ([]byte, error) {
	builder := batch.NewBuilder(batch.Options{
		Producer:      &batch.Producer{ID: m.ProducerID, Epoch: m.ProducerEpoch, BaseSequence: -1},
		Transactional: true, Control: true, AppendTime: appendTime,
	})
	record := coordinator.MarkerRecord(m.Commit, m.CoordinatorEpoch)
	builder.Append(batch.Record{Key: record.Key, Value: record.Value, Timestamp: now.UnixMilli()})
	return builder.Build()
}
