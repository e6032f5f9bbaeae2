package mirrorgroups

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"net/url"
	"slices"
	"strings"

	"github.com/klamm/klamm/protocol"
)

// Text is a client's string. It is escaped in JSON, which would replace bytes that are not UTF-8.
type Text string

// MarshalText implements encoding.TextMarshaler.
func (t Text) MarshalText() ([]byte, error) { return []byte(url.PathEscape(string(t))), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (t *Text) UnmarshalText(escaped []byte) error {
	text, err := url.PathUnescape(string(escaped))
	*t = Text(text)
	return err
}

// Key identifies a position. The JSON names are short, because every round transfers all positions.
type Key struct {
	Group     Text   `json:"g"`
	Topic     string `json:"t"`
	Partition int32  `json:"p"`
	Share     bool   `json:"share,omitempty"`
}

// TopicPartition returns the partition of the position.
func (k Key) TopicPartition() protocol.TopicPartition {
	return protocol.TopicPartition{Topic: k.Topic, Partition: k.Partition}
}

// Compare orders keys by group, topic and partition.
func (k Key) Compare(other Key) int {
	if k.Group != other.Group {
		return strings.Compare(string(k.Group), string(other.Group))
	}
	return cmp.Or(strings.Compare(k.Topic, other.Topic), cmp.Compare(k.Partition, other.Partition))
}

// Standing says which cluster's clients have set a position on the mirror's cluster. The numbers are stored.
type Standing int8

// The standings.
const (
	// Copied: the mirror has written the position, and replaces it.
	Copied Standing = 1
	// Moved: a client has set the position here, when the copy was at Position.SourceOffset.
	Moved Standing = 2
	// Conflict: the source's position has changed since then. Position.SourceOffset is what the copy would be.
	Conflict Standing = 3
	// Chosen: the operator has kept the position. The next round makes it Moved, with the source's offset.
	Chosen Standing = 4
)

// NoOffset is the SourceOffset of a group that had no copied position when it moved.
const NoOffset = -1

// Position is where a group continues in a partition. One of the source has only the key, the offset and the metadata.
type Position struct {
	Key
	Offset   int64 `json:"o"`
	Metadata Text  `json:"m,omitempty"`

	Standing     Standing `json:"s,omitempty"`
	SourceOffset int64    `json:"source,omitempty"`
	// Stale is set if a copy should be written again. Expired is set if it is older than offsets are kept.
	Stale   bool `json:"stale,omitempty"`
	Expired bool `json:"expired,omitempty"`
	// InUse is set while a member of the group subscribes to the topic.
	InUse bool `json:"inUse,omitempty"`
}

// IsOwn reports whether a client of the mirror's cluster has set the position.
func (p Position) IsOwn() bool { return p.Standing > Copied }

// Positions are those of one cluster.
type Positions map[Key]Position

// Select returns the positions that pass a test, in the order of their keys.
func (all Positions) Select(test func(Position) bool) (selected []Position) {
	for _, p := range all {
		if test(p) {
			selected = append(selected, p)
		}
	}
	slices.SortFunc(selected, func(a, b Position) int { return a.Compare(b.Key) })
	return selected
}

// Groups returns the sorted names of the groups with a position that passes a test.
func (all Positions) Groups(test func(Position) bool) []Text {
	groups := make(map[Text]bool)
	for _, p := range all {
		if test(p) {
			groups[p.Group] = true
		}
	}
	return slices.Sorted(maps.Keys(groups))
}

// FirstOfEachGroup shortens sorted positions for a report.
func FirstOfEachGroup(sorted []Position) []Position {
	return slices.CompactFunc(slices.Clone(sorted), func(a, b Position) bool { return a.Group == b.Group })
}

// Action is what a Change does. The coordinator skips one whose condition no longer holds.
type Action string

// The actions.
const (
	// Copy writes a copy, unless the position is the group's own.
	Copy Action = "copy"
	// Replace also replaces the group's own position. It fails while that is in use.
	Replace Action = "replace"
	// Mark sets the Standing and the SourceOffset of the group's own position.
	Mark Action = "mark"
	// Restore writes a position as the group's own, unless the group has one.
	Restore Action = "restore"
	// Delete removes a copy.
	Delete Action = "delete"
)

// Change is a write to one position.
type Change struct {
	Action Action `json:"a"`
	Position
}

// Validate checks what does not depend on the group.
func (c Change) Validate() error {
	switch c.Action {
	case Copy, Replace, Delete:
	case Mark, Restore:
		if !c.IsOwn() || c.Standing > Chosen {
			return fmt.Errorf("%d is not the standing of a group's own position", c.Standing)
		}
	default:
		return fmt.Errorf("%.20q is not an action", c.Action)
	}
	if len(c.Group) > math.MaxInt16 || (c.Share && c.Group == "") || c.Offset < NoOffset {
		return fmt.Errorf("the group %.100q cannot have the offset %d", c.Group, c.Offset)
	}
	return nil
}

// ByGroup splits changes that are sorted by their keys.
func ByGroup(changes []Change) (groups [][]Change) {
	first := 0
	for i, c := range changes {
		if i+1 == len(changes) || changes[i+1].Group != c.Group {
			groups, first = append(groups, changes[first:i+1]), i+1
		}
	}
	return groups
}

// Sort sorts changes by their keys, and returns them.
func Sort(changes []Change) []Change {
	slices.SortFunc(changes, func(a, b Change) int { return a.Compare(b.Key) })
	return changes
}
