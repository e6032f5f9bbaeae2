package txnstate

import (
	"slices"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/protocol"
)

// barrier returns a record that changes no state: a tombstone for the empty transactional ID,
// which no client can use. Kafka loads it like any tombstone, and compaction keeps at most one.
//
// A coordinator that was frozen or isolated may not know that it has been replaced, and its state
// lacks what its successor has decided. It cannot commit a record, so a reply that waits for a
// barrier comes from the current state. Asking the controller instead would withhold these
// replies while the controller is unavailable, and a replaced controller could respond too.
func barrier() coordinator.Record { return coordinator.Record{Key: recordKey("")} }

// needsBarrier reports whether a reply that has no record of its own must be confirmed.
func needsBarrier(r coordinator.Reply) bool {
	switch protocol.CodeOf(r.Err) {
	case protocol.None:
	case protocol.ErrConcurrentTransactions, protocol.ErrCoordinatorNotAvailable, protocol.ErrCoordinatorLoadInProgress:
		return false // the producer retries
	default:
		return true // the producer stops or aborts
	}
	// A successful Verify is part of normal operation, and must stay fast. If it is stale, the
	// partition's leader acts as it does without verification. turn.add decides for a repeated Add.
	switch answer := r.Answer.(type) {
	case Producer:
		// In the old protocol, the End of a later transaction looks like a retry to stale state.
		return true
	case []bool:
		return slices.Contains(answer, false)
	}
	return false
}
