package txn

import "github.com/klamm/klamm/protocol"

// results indexes the error codes of a batched response, whose order is the responder's choice.
type results[K comparable] map[resultKey[K]]protocol.Error

type resultKey[K comparable] struct {
	entry K
	protocol.TopicPartition
}

func (r results[K]) set(entry K, topic string, partition int32, code int16) {
	r[resultKey[K]{entry, protocol.TopicPartition{Topic: topic, Partition: partition}}] = protocol.Error(code)
}

// of returns one code per partition. A missing one is retriable, and never a success.
func (r results[K]) of(entry K, partitions []protocol.TopicPartition) []protocol.Error {
	codes := make([]protocol.Error, len(partitions))
	for i, tp := range partitions {
		code, ok := r[resultKey[K]{entry, tp}]
		codes[i] = code
		if !ok {
			codes[i] = protocol.ErrNetworkException
		}
	}
	return codes
}
