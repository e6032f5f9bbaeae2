package transactions

import (
	"slices"

	"github.com/klamm/klamm/protocol"
)

// State is the state of a transaction, as Kafka's APIs name it.
type State string

// The states that this package distinguishes. Coordinators have further ones.
const (
	Ongoing           State = "Ongoing"
	PrepareCommit     State = "PrepareCommit"
	PrepareAbort      State = "PrepareAbort"
	PrepareEpochFence State = "PrepareEpochFence"
	CompleteCommit    State = "CompleteCommit"
	CompleteAbort     State = "CompleteAbort"

	// Hanging is open in a partition, and no coordinator will end it.
	Hanging State = "Hanging"
	// Unknown is open in a partition, and its coordinator could not be asked.
	Unknown State = "Unknown"
)

// openStates are those in which a coordinator still has markers to write.
var openStates = []State{Ongoing, PrepareCommit, PrepareAbort, PrepareEpochFence}

func (s State) open() bool { return slices.Contains(openStates, s) }

// Transaction is the latest transaction of a producer. Numbers that are not known are −1.
type Transaction struct {
	// TransactionalID is empty if no coordinator knows the producer.
	TransactionalID string          `json:"transactionalId"`
	State           State           `json:"state"`
	Coordinator     protocol.NodeID `json:"coordinator"`
	ProducerID      int64           `json:"producerId"`
	ProducerEpoch   int16           `json:"producerEpoch"`
	TimeoutMs       int32           `json:"timeoutMs"`
	// StartTimeMs is when the transaction began. Partitions do not record that, so a
	// Hanging or Unknown transaction has the timestamp of its last record.
	StartTimeMs int64 `json:"startTimeMs"`
	// AgeMs is the time since StartTimeMs by the local clock, while the transaction is open.
	AgeMs int64 `json:"ageMs"`
	// Partitions are sorted. A Hanging or Unknown transaction has exactly one.
	Partitions []Partition `json:"partitions"`
}

// Partition is a transaction's part in one partition.
type Partition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// StartOffset is the offset of the transaction's first record. It is −1 if the
	// partition does not have the transaction open, or could not be asked.
	StartOffset int64 `json:"startOffset"`
	// HeldRecords is the number of offsets from StartOffset to the high watermark, which
	// read_committed consumers cannot read yet. It is −1 if it is not known.
	HeldRecords int64 `json:"heldRecords"`
}

// TopicPartition returns the partition's name.
func (p Partition) TopicPartition() protocol.TopicPartition {
	return protocol.TopicPartition{Topic: p.Topic, Partition: p.Partition}
}

// willMark reports whether the coordinator is going to write a marker to a partition.
func (t *Transaction) willMark(tp protocol.TopicPartition) bool {
	return t.State.open() && slices.Contains(t.topicPartitions(), tp)
}

func (t *Transaction) topicPartitions() []protocol.TopicPartition {
	all := make([]protocol.TopicPartition, len(t.Partitions))
	for i, p := range t.Partitions {
		all[i] = p.TopicPartition()
	}
	return all
}

// Report is a set of transactions, oldest first.
type Report struct {
	Transactions []Transaction `json:"transactions"`
	// Problems say what could not be asked. If there are any, the report is incomplete.
	Problems []string `json:"problems"`
}
