package logreport

import (
	"fmt"
	"time"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

// The requests of the klamm partition commands.
var (
	QueryCall   = wire.Call[Query, Result]{Route: wire.DescribeLogs}
	ReleaseCall = wire.Call[Release, Result]{Route: wire.ReleaseLosses, ErrorField: func(r *Result) *string { return &r.Error }}
)

// Query asks a broker for one replica, for its damaged replicas, or else for its losses.
type Query struct {
	Replica *protocol.TopicPartition `json:"replica,omitempty"`
	Damage  bool                     `json:"damage,omitempty"`
	// Skip is the number of losses that earlier results have listed.
	Skip int `json:"skip,omitempty"`
}

// Release asks a broker to remove losses, with their copies. It names them by path, so that
// a loss that the operator has not seen stays.
type Release struct {
	Paths []string `json:"paths"`
	// Discard, if set, gives up these damaged offsets instead.
	Discard *Damage `json:"discard,omitempty"`
}

// MaxLosses limits the losses in a Result and a Release.
const MaxLosses = 10_000

// Result is a broker's response.
type Result struct {
	// Replica is nil if it was not asked for, or the broker does not have it.
	Replica *Replica `json:"replica,omitempty"`
	// Losses are the first ones, or those that were released. Omitted counts those after them.
	Losses  []Loss `json:"losses,omitempty"`
	Omitted int    `json:"omitted,omitempty"`
	// Next is the Query.Skip that lists the omitted ones. It is 0 if there are none, or the broker ignores Skip.
	Next int `json:"next,omitempty"`
	// Damage is nil unless the broker has understood a Query for it.
	Damage []Damage `json:"damage,omitzero"`
	// Error says why a Release has stopped.
	Error string `json:"error,omitempty"`
}

// Damage names unreadable offsets of one replica.
type Damage struct {
	Topic     string `json:"topic"`
	TopicID   string `json:"topicId"`
	Partition int32  `json:"partition"`
	// Ranges are in ascending order.
	Ranges []Range `json:"ranges"`
	// WithoutBrokers, in a Release, have replicas that could not be asked, and that the operator has given up.
	WithoutBrokers []int32 `json:"withoutBrokers,omitempty"`
}

// Range is a range of offsets. To is exclusive.
type Range struct {
	From int64 `json:"from"`
	To   int64 `json:"to"`
}

// String names the first and the last offset.
func (r Range) String() string { return fmt.Sprintf("%d to %d", r.From, r.To-1) }

// Intersect returns the offsets that are in both lists. Each list must be ascending and without overlaps.
func Intersect(a, b []Range) (both []Range) {
	for len(a) > 0 && len(b) > 0 {
		if r := (Range{max(a[0].From, b[0].From), min(a[0].To, b[0].To)}); r.From < r.To {
			both = append(both, r)
		}
		if a[0].To < b[0].To {
			a = a[1:]
		} else {
			b = b[1:]
		}
	}
	return both
}

// Replica describes a replica to an operator.
type Replica struct {
	End
	Standing
	State          State `json:"state"`
	LogStartOffset int64 `json:"logStartOffset"`
	HighWatermark  int64 `json:"highWatermark"`
	// Epochs are the last leader epochs of the log, in ascending order.
	Epochs []EpochStart `json:"epochs,omitempty"`
	// Error says why it is Offline.
	Error string `json:"error,omitempty"`
}

// Claim returns what the controller knows of the replica in an election.
func (r Replica) Claim() Claim {
	l := Log{End: r.End, State: r.State, PreviousEpoch: -1, HighWatermark: r.HighWatermark}
	if n := len(r.Epochs); n > 0 {
		l.EpochStart = r.Epochs[n-1].Offset
		if n > 1 {
			l.PreviousEpoch = r.Epochs[n-2].Epoch
		}
	}
	return Claim{l, r.Standing}
}

// EpochStart is the offset of a leader epoch's first record.
type EpochStart struct {
	Epoch  protocol.LeaderEpoch `json:"epoch"`
	Offset int64                `json:"offset"`
}

// Loss describes records that a partition has lost or may have lost. It stays listed
// until an operator releases it.
type Loss struct {
	Topic     string    `json:"topic"`
	Partition int32     `json:"partition"`
	Reason    string    `json:"reason"`
	Time      time.Time `json:"time"`
	// From and To (exclusive) are the offsets. They are equal if only the start is known.
	From int64 `json:"from"`
	To   int64 `json:"to"`
	// Bytes is the size of the records that are kept in Path, or 0.
	Bytes int64  `json:"bytes"`
	Path  string `json:"path"`
	// LeaderEpoch is set for an unclean election in the metadata. Every broker lists such a loss, and its
	// Path only identifies it. Leads is then set by the partition's leader.
	LeaderEpoch protocol.LeaderEpoch `json:"leaderEpoch,omitempty"`
	Leads       bool                 `json:"leads,omitempty"`
}

// String describes the loss in a line.
func (l Loss) String() string {
	if l.To <= l.From {
		return fmt.Sprintf("%s-%d may have lost records from offset %d on: %s", l.Topic, l.Partition, l.From, l.Reason)
	}
	return fmt.Sprintf("%s-%d has lost offsets %d to %d: %s", l.Topic, l.Partition, l.From, l.To-1, l.Reason)
}
