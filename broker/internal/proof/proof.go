// Package proof says how a coordinator shows that it still leads before it replies from memory.
//
// A coordinator that was frozen or cut off may not know that it has been replaced, and its state
// lacks what its successor has decided. It cannot commit a record. So a record that was appended
// after a request arrived, and is then committed, proves that the state was current. If no other
// record serves, package coordinator appends a barrier, which changes no state. It is a tombstone for
// an empty topic name, transactional ID or share group.
//
// Every reply needs that proof unless the event is wrapped in an Event with a lower Level.
//
// The group coordinator has two more proofs. Monitors read all groups all the time, so it first asks
// its followers for their leader epoch, which writes nothing (Followers). A follower's fetch cannot
// serve instead, because it may have waited in a socket while the coordinator was frozen.
//
// No record is committed below min.insync.replicas, on a full disk, or while a follower hangs.
// Consumers should keep reading then, so the controller can confirm the leader epoch (Controller).
// That comes last, after a barrier has waited for 0.5 s, because groups must also work without a controller.
package proof

import (
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

// Level is the proof that a reply needs.
type Level int8

const (
	// Fresh needs a proof that began after the request arrived.
	Fresh Level = iota
	// Recent accepts a proof of the last Lease. It is for frequent replies that only let a client
	// continue. Errors need Fresh.
	Recent
	// None is for replies that only report state, and may be stale.
	None
)

// Lease is how long one proof covers replies of the level Recent. It is the default of
// group.min.session.timeout.ms: a member that cannot reach its coordinator keeps its partitions for
// at least as long.
const Lease = 6 * time.Second

// Event is an event for a coordinator whose reply may need less than Fresh. The machine gets only
// the inner event.
type Event struct {
	Event any
	Level Level
	// Covers reports whether Recent is enough for an answer. If it is nil, it is enough for all.
	Covers func(answer any) bool
	// Uncommitted lets a reply that needs less than Fresh skip the wait for earlier writes. It is
	// for replies that show no state, or on which nothing depends.
	Uncommitted bool
}

// Description wraps an event that describes or lists state. With None, the reply writes nothing and
// waits for nothing, so it also comes during an outage, but it may be stale or uncommitted. A caller
// that decides something from the reply needs Fresh.
func Description(event any, level Level) Event {
	return Event{Event: event, Level: level, Uncommitted: true}
}

// Requested returns the level for a listing or description whose request has the given tagged fields.
func Requested(tags *kmsg.Tags) Level {
	if wire.Proof.In(tags) {
		return Fresh
	}
	return None
}

// Needed returns the level for one reply to the event.
func (e Event) Needed(answer any, err error) Level {
	if err != nil {
		switch protocol.CodeOf(err) {
		case protocol.ErrConcurrentTransactions, protocol.ErrCoordinatorNotAvailable, protocol.ErrCoordinatorLoadInProgress, protocol.ErrNotCoordinator:
			return None // the client only retries
		}
	}
	if e.Level == Recent && (err != nil || (e.Covers != nil && !e.Covers(answer))) {
		return Fresh
	}
	return e.Level
}

// BarrierKey returns the key of a topic's barrier, or nil if the topic is not one of Kafka's
// coordinator topics. A barrier is a tombstone for state that cannot exist, so Kafka and all releases
// load it like any other tombstone, and compaction keeps at most one.
func BarrierKey(topic string) []byte {
	switch topic {
	case protocol.OffsetsTopic: // an offset in the topic with the empty name
		return (&kmsg.OffsetCommitKey{Version: 1}).AppendTo(nil)
	case protocol.TransactionStateTopic: // the empty transactional ID
		return (&kmsg.TxnMetadataKey{}).AppendTo(nil)
	case protocol.ShareGroupStateTopic: // a ShareSnapshotKey with the empty group ID and the zero topic ID
		key := kbin.AppendString(kbin.AppendInt16(nil, 0), "")
		return kbin.AppendInt32(kbin.AppendUuid(key, protocol.ZeroUUID), 0)
	}
	return nil
}
