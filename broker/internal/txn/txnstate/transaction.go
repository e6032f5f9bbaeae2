package txnstate

import (
	"math"
	"slices"

	"github.com/klamm/klamm/protocol"
)

// State is the state of a transactional ID, with the numbers of Kafka's records.
type State int8

// The states. Kafka also names Dead and PrepareEpochFence, but never stores them.
const (
	Empty State = iota
	Ongoing
	PrepareCommit
	PrepareAbort
	CompleteCommit
	CompleteAbort
)

var stateNames = []string{"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort", "Dead", "PrepareEpochFence"}

func (s State) String() string { return stateNames[s] }

// ParseState returns the state that Kafka calls name.
func ParseState(name string) (State, bool) {
	i := slices.Index(stateNames, name)
	return State(i), i >= 0
}

// Open reports whether partitions may still lack the transaction's markers.
func (s State) Open() bool { return s == Ongoing || s.prepared() }

func (s State) prepared() bool { return s == PrepareCommit || s == PrepareAbort }

// EpochBumpVersion is the transaction version from which each transaction has its own epoch.
const EpochBumpVersion = 2

// lastClientEpoch is the highest epoch that a client gets. The next one is kept to fence it.
const lastClientEpoch = math.MaxInt16 - 1

// transaction is the state of one transactional ID.
type transaction struct {
	producer Producer
	// previousID is the producer ID before the last change. nextID replaces an exhausted one
	// when the transaction completes, and is otherwise −1.
	previousID, nextID int64
	startMs, updateMs  int64
	partitions         []protocol.TopicPartition // sorted; replaced, never changed
	timeoutMs          int32
	version            int16 // the client's transaction version
	state              State
	// lastEpoch is the epoch whose retried Init gets the current one, or −1.
	lastEpoch int16
	// retired is set if later states of the producer ID may have been lost (outage.go).
	retired bool

	// The rest is not in the records.

	ownEpoch bool // see Description
	// abortedByClient distinguishes the last abort from a timeout or a fencing.
	abortedByClient bool
	// attempt is the only Init that can have issued the epoch, or 0. If it has failed, the
	// epoch is unissued and the next Init gets it, so that retries do not use up epochs.
	attempt  uint64
	unissued bool
	// beganAt is the offset of the metadata with which this machine began the transaction, or 0.
	beganAt int64
}

func (x *transaction) exhausted() bool { return x.producer.Epoch >= lastClientEpoch }

// check returns an error unless p is the current producer.
func (x *transaction) check(p Producer) error {
	switch {
	case p.ID != x.producer.ID:
		return protocol.ErrInvalidProducerIDMapping
	case p.Epoch != x.producer.Epoch:
		return protocol.ErrProducerFenced
	}
	return nil
}

func (x *transaction) includes(tp protocol.TopicPartition) bool {
	_, ok := slices.BinarySearchFunc(x.partitions, tp, protocol.TopicPartition.Compare)
	return ok
}

func (x *transaction) describe(id string) Description {
	return Description{
		TransactionalID: id, Producer: x.producer, State: x.state, TimeoutMs: x.timeoutMs, StartMs: x.startMs,
		Partitions: x.partitions, OwnEpoch: x.ownEpoch,
	}
}
