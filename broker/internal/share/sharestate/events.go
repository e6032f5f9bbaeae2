package sharestate

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/protocol"
)

// Partition identifies a partition by its topic's ID.
type Partition struct {
	TopicID protocol.UUID
	Index   int32
}

// Key identifies a share partition.
type Key struct {
	Group string
	Partition
}

// String returns the coordinator key, whose hash selects the partition of __share_group_state.
func (k Key) String() string { return fmt.Sprintf("%s:%s:%d", k.Group, k.TopicID, k.Index) }

// ParseKey parses a coordinator key. The group ID may contain colons.
func ParseKey(s string) (Key, bool) {
	parts := strings.Split(s, ":")
	n := len(parts) - 2
	if n < 1 {
		return Key{}, false
	}
	group := strings.Join(parts[:n], ":")
	id, badID := protocol.ParseUUID(parts[n])
	index, badIndex := strconv.ParseInt(parts[n+1], 10, 32)
	return Key{group, Partition{id, int32(index)}}, badID == nil && badIndex == nil && strings.TrimSpace(group) != ""
}

// Unset is the start offset of a share partition that no leader has positioned yet, and a
// count that is unknown.
const Unset = -1

// State is the state of a share partition.
type State struct {
	StateEpoch  int32
	LeaderEpoch protocol.LeaderEpoch
	StartOffset int64
	// Complete counts the offsets at or above StartOffset that are in a terminal state.
	Complete int32
	// Batches are never modified. In a reply they are sorted and disjoint.
	Batches []Batch
}

// Operation is one of the five share state APIs.
type Operation int8

// The operations, with the fields of State that they use.
const (
	Initialize Operation = iota // StateEpoch and StartOffset
	Read                        // LeaderEpoch
	Write                       // all
	Delete
	ReadSummary
)

// Request is an operation on one share partition. The reply is a State, which is empty
// except for Read and ReadSummary. A summary has no batches.
type Request struct {
	Operation Operation
	Key       Key
	State
	// Elections are the unclean elections that the sender of a Read knows.
	Elections []logreport.Election
}

// TopicsDeleted has the machine remove the state of the topics that no longer exist.
type TopicsDeleted struct{}

// The events of timers.
type (
	pruneDue        struct{}
	coldSnapshotDue struct{}
)
