package txnstate

import (
	"errors"
	"fmt"

	"github.com/klamm/klamm/protocol"
)

// ErrNoProducerID is the reply when Config.NextProducerID has none yet.
var ErrNoProducerID = fmt.Errorf("no producer ID is available yet: %w", protocol.ErrCoordinatorLoadInProgress)

// errUndecodable is the reply for a transactional ID whose record could not be read.
var errUndecodable = errors.Join(errors.New("the transactional ID's record cannot be decoded"), protocol.ErrUnknownServerError)

// Producer is a producer ID in one epoch.
type Producer struct {
	ID    int64
	Epoch int16
}

// NoProducer is the Producer of a client that has none yet.
var NoProducer = Producer{ID: -1, Epoch: -1}

// The events that a Machine handles. Their slices must not change afterwards.
type (
	// Init starts a new epoch, and fences earlier ones. The reply is a Producer.
	Init struct {
		TransactionalID string
		TimeoutMs       int32
		// Expected is the client's current producer (KIP-360), or NoProducer.
		Expected Producer
		// Attempt identifies the request for InitFailed. It is not 0.
		Attempt uint64
	}
	// InitFailed reports that the reply to an Init has not reached its client. Its own is nil.
	InitFailed struct {
		TransactionalID string
		Attempt         uint64
	}
	// Add adds partitions to the transaction, which it begins if necessary. The reply is nil.
	Add struct {
		TransactionalID string
		Producer        Producer
		Partitions      []protocol.TopicPartition
		// EpochBump is set if the producer has one epoch per transaction.
		EpochBump bool
	}
	// Verify asks whether the transaction includes each partition. The reply is a []bool.
	Verify struct {
		TransactionalID string
		Producer        Producer
		Partitions      []protocol.TopicPartition
	}
	// End commits or aborts the transaction. The reply is the Producer to continue with.
	End struct {
		TransactionalID   string
		Producer          Producer
		Commit, EpochBump bool
	}
	// MarkersWritten reports that all partitions have committed the markers of a transaction.
	MarkersWritten struct{ TransactionalID string }
	// Describe has a Description as its reply.
	Describe struct{ TransactionalID string }
	// List has a []Description as its reply, with every transaction that Match accepts.
	List struct{ Match func(*Description) bool }
	// ListCommitting has the IDs of the producers in PrepareCommit as its reply, once that is committed.
	ListCommitting struct{}
	// Count has a Census as its reply.
	Count struct{}
)

// The events of timers.
type (
	timedOut    struct{ transactionalID string }
	waitExpired struct{ transactionalID string }
	expiryCheck struct{}
)

// Markers are the markers of one decided transaction.
type Markers struct {
	TransactionalID string
	Producer        Producer
	Commit          bool
	// Version is the transaction version of the decision (KIP-1228).
	Version    int16
	Partitions []protocol.TopicPartition // sorted, and not to be changed
}

// Description is the state of one transactional ID.
type Description struct {
	TransactionalID string
	Producer        Producer
	State           State
	TimeoutMs       int32
	StartMs         int64                     // −1 in the state Empty
	Partitions      []protocol.TopicPartition // sorted, and not to be changed
	// OwnEpoch is set if the last transaction is known to be the only one of its epoch.
	OwnEpoch bool
}

// Census counts what a machine holds.
type Census struct {
	ByState map[State]int
	// CompletionRetries counts the transactions whose Complete record could not be appended.
	CompletionRetries int
}
