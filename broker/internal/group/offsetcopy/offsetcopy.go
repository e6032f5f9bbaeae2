// Package offsetcopy defines the event with which a mirror copies offsets into a group. Package
// coordinator/group handles it, but is public and exports no new names.
package offsetcopy

import "github.com/klamm/klamm/protocol"

// Event has the reply of its Commit, which is a group.Commit. Only its group and offsets count.
type Event[C any] struct {
	Commit C
	// Accepts reports whether a topic still takes copies, and when it was created. The coordinator
	// asks when it handles the event, which may have waited in its queue.
	Accepts func(topic protocol.UUID) (startMs int64, ok bool)
}
