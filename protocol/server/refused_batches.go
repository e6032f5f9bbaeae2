package server

import (
	"hash/maphash"
	"math"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// An idempotent producer sends a partition's batches without waiting for responses. If one is refused a
// moment before the partition is ready, the next must not overtake it. The connection remembers the
// refusal, because the broker may not have the partition's log yet.

const (
	// maxRefusals limits the partitions for which a connection remembers a refusal, to about 64 KiB.
	maxRefusals = 1024
	// retryWindow is the longest default delivery timeout of the common clients, that of librdkafka.
	retryWindow = 5 * time.Minute
)

// ProducedBatch is one partition of a Produce request.
type ProducedBatch struct {
	// Topic and TopicID are as in the request, which has only one of them.
	Topic     string
	TopicID   protocol.UUID
	Partition int32
	Records   []byte
}

// batchRefusal describes consecutive refused batches of one producer epoch and partition.
type batchRefusal struct {
	nextSequence int32 // follows the last of the batches
	batches      int32
	expires      int64 // a wait.Stamp
}

// batchRefusals are the refusals of one connection.
type batchRefusals struct {
	byKey   map[uint64]batchRefusal
	expires int64 // of the newest refusal
}

var refusalSeed = maphash.MakeSeed()

// parse returns the batch of an idempotent producer with its key. The key is a hash, because a client
// chooses the length of a topic's name.
func (p ProducedBatch) parse() (b batch.Batch, key uint64, idempotent bool) {
	b, _, err := batch.Next(p.Records)
	if err != nil || !b.HasProducerID() {
		return nil, 0, false
	}
	type stream struct {
		topic         string
		topicID       protocol.UUID
		partition     int32
		producerID    int64
		producerEpoch int16
	}
	return b, maphash.Comparable(refusalSeed, stream{p.Topic, p.TopicID, p.Partition, b.ProducerID(), b.ProducerEpoch()}), true
}

// precedes reports whether b may have been sent before the producer learned of the refusal. A retry
// does not qualify, because it goes back to the oldest batch that the producer still has. A producer
// that sends more than wire.MaxBatchesInFlight batches without going back has abandoned the first.
func (r batchRefusal) precedes(b batch.Batch, now int64) bool {
	return now < r.expires && b.BaseSequence() == r.nextSequence && r.batches < wire.MaxBatchesInFlight
}

// NoteRefusedBatch records that a batch was not stored, and that its producer may send it again. Only
// a Handler or a Rule may call it.
func (c *Conn) NoteRefusedBatch(p ProducedBatch) {
	b, key, idempotent := p.parse()
	if !idempotent {
		return
	}
	r, now := &c.refusals, wait.Stamp(time.Now())
	if r.byKey == nil {
		r.byKey = make(map[uint64]batchRefusal)
	}
	r.expires = now + int64(retryWindow)
	refusal := batchRefusal{nextSequence: (b.LastSequence() + 1) & math.MaxInt32, batches: 1, expires: r.expires}
	earlier, known := r.byKey[key]
	if earlier.precedes(b, now) {
		refusal.batches += earlier.batches
	}
	if !known && len(r.byKey) == maxRefusals {
		for arbitrary := range r.byKey {
			delete(r.byKey, arbitrary)
			break
		}
	}
	r.byKey[key] = refusal
}

// FollowsRefusedBatch reports whether a batch comes directly after a refused one that its producer has
// yet to retry. Any other batch of that producer and partition ends the refusal. Only a Handler or a
// Rule may call it.
func (c *Conn) FollowsRefusedBatch(p ProducedBatch) bool {
	r := &c.refusals
	if r.byKey == nil {
		return false
	}
	now := wait.Stamp(time.Now())
	b, key, idempotent := p.parse()
	if idempotent {
		if r.byKey[key].precedes(b, now) {
			return true
		}
		delete(r.byKey, key)
	}
	if len(r.byKey) == 0 || now >= r.expires {
		r.byKey = nil
	}
	return false
}
