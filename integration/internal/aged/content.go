package aged

import (
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/logfile/txnmarker"
	"github.com/klamm/klamm/protocol/batch"
)

// Content is a run of batches in a generated log.
type Content struct {
	batches, recordsPerBatch int
	// The batches' timestamps are spread evenly from this age to half of it.
	age time.Duration
	// build returns the record with an index, and the header of its batch.
	build func(index int, timestampMs int64) (batch.Options, batch.Record)
}

// recent is an age at which no default retention or expiration applies.
const recent = time.Hour

// The generated producer IDs are above any that a test's cluster allocates.
const (
	transactionalProducer = 1 << 40
	firstExpiredProducer  = transactionalProducer + 1
)

// Records returns values of this total size. Each batch just exceeds the default
// index.interval.bytes, so the indexes are as large as they can be.
func Records(bytes int) Content {
	value := make([]byte, 4<<10)
	return Content{bytes / len(value), 1, recent, func(int, int64) (batch.Options, batch.Record) {
		return batch.Options{}, batch.Record{Value: value}
	}}
}

// Aborted reports whether the transaction with an index in Transactions is aborted.
func Aborted(index int) bool { return index%10 == 9 }

// Transactions returns ended transactions of one producer. Each has one record, whose value is the
// transaction's index.
func Transactions(count int) Content {
	return Content{2 * count, 1, recent, func(i int, _ int64) (batch.Options, batch.Record) {
		producer := &batch.Producer{ID: transactionalProducer, BaseSequence: int32(i / 2)}
		header := batch.Options{Producer: producer, Transactional: true}
		if i%2 == 0 {
			return header, batch.Record{Value: []byte(strconv.Itoa(i / 2))}
		}
		header.Control, producer.BaseSequence = true, -1
		key, value := txnmarker.Marker{Commit: !Aborted(i / 2)}.Record()
		return header, batch.Record{Key: key, Value: value}
	}}
}

// ExpiredProducers returns one batch each of idempotent producers that ran three to six days ago.
func ExpiredProducers(count int) Content {
	return Content{count, 1, 6 * 24 * time.Hour, func(i int, _ int64) (batch.Options, batch.Record) {
		return batch.Options{Producer: &batch.Producer{ID: firstExpiredProducer + int64(i)}}, batch.Record{}
	}}
}

// OffsetCommits returns records of __consumer_offsets, in which a group commits the offsets from 1
// to last for each partition of a topic.
func OffsetCommits(group, topic string, partitions, last int) Content {
	return Content{last, partitions, recent, func(i int, timestampMs int64) (batch.Options, batch.Record) {
		key := kmsg.OffsetCommitKey{Version: 1, Group: group, Topic: topic, Partition: int32(i % partitions)}
		value := kmsg.OffsetCommitValue{Version: 3, Offset: int64(i/partitions + 1), LeaderEpoch: -1, CommitTimestamp: timestampMs}
		return batch.Options{}, batch.Record{Key: key.AppendTo(nil), Value: value.AppendTo(nil)}
	}}
}

// TransactionStates returns records of __transaction_state, each of which completes a commit of a
// transactional ID.
func TransactionStates(transactionalID string, count int) Content {
	key := kmsg.TxnMetadataKey{TransactionalID: transactionalID}
	return Content{count, 1, recent, func(_ int, timestampMs int64) (batch.Options, batch.Record) {
		value := kmsg.TxnMetadataValue{
			ProducerID:          transactionalProducer,
			TimeoutMillis:       60_000,
			State:               kmsg.TransactionStateCompleteCommit,
			LastUpdateTimestamp: timestampMs,
			StartTimestamp:      timestampMs,
		}
		return batch.Options{}, batch.Record{Key: key.AppendTo(nil), Value: value.AppendTo(nil)}
	}}
}
