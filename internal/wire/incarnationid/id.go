// Package incarnationid makes the incarnation IDs of brokers, which show whether one process has
// replaced another.
//
//	bytes 0-7   a hash of the lock that the process holds on its first log directory
//	bytes 8-15  random
//
// Two processes cannot hold one lock at a time. So if two IDs begin alike, the process that
// registered first has ended. A copy of the directory has another lock, and so has the directory
// after a reboot. Kafka and older releases choose all bytes at random, and match nothing.
package incarnationid

import (
	"crypto/sha256"

	"github.com/klamm/klamm/protocol"
)

const lockBytes = 8

// New returns a new ID for the holder of a lock. With an empty lockID, the whole ID is random.
func New(lockID string) protocol.UUID {
	id := protocol.NewUUID()
	if lockID != "" {
		hash := sha256.Sum256([]byte(lockID))
		copy(id[:lockBytes], hash[:])
	}
	return id
}

// Replaces reports whether the existence of the incarnation next proves that previous has ended.
func Replaces(next, previous protocol.UUID) bool {
	return next != previous && [lockBytes]byte(next[:]) == [lockBytes]byte(previous[:])
}
