// Package detach separates the batches of a backup or of another cluster from their producers, which may
// still run, and whose IDs this cluster allocates too. A restore and a mirror both use it, so a topic
// can pass through any series of them without two producers sharing an ID.
package detach

import (
	"math"

	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/protocol/batch"
)

// Batch checks the CRC. It then gives a transaction an ID that no client has, and removes any other producer.
func Batch(b batch.Batch) error {
	switch err := b.CheckCRC(); {
	case err != nil || !b.HasProducerID():
		return err
	case b.IsTransactional():
		b.SetProducer(batch.Producer{ID: (b.ProducerID() + point.ProducerIDShift) & math.MaxInt64, Epoch: b.ProducerEpoch(), BaseSequence: b.BaseSequence()})
	default:
		b.SetProducer(batch.Producer{ID: -1, Epoch: -1, BaseSequence: -1})
	}
	return nil
}

// SourceID returns the ID that the producer of a detached transaction had before.
func SourceID(id int64) int64 { return (id - point.ProducerIDShift) & math.MaxInt64 }

// IsDetached reports whether an ID is that of a detached transaction.
func IsDetached(id int64) bool { return id >= point.ProducerIDShift }

// SameProducer reports whether two IDs began as the same one.
func SameProducer(a, b int64) bool { return (a-b)%point.ProducerIDShift == 0 }
