package liveness

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

// Evictions names the brokers that stay out of every partition that can do without them.
type Evictions struct {
	Evicted []protocol.NodeID `json:"evicted"`
	// Unreachable are the evicted brokers that their peers cannot reach at present. Only the controller needs them.
	Unreachable []protocol.NodeID `json:"-"`
	// Following are the evicted brokers that can keep a copy, because they are running and no write to their disks hangs.
	Following []protocol.NodeID `json:"following,omitempty"`
	// CutOffFrom has the peers that do not respond to the pings of such a broker. Only the controller needs them.
	CutOffFrom map[protocol.NodeID][]protocol.NodeID `json:"-"`
}

// ForLeader returns the evictions for the partitions of one leader. A broker cannot follow a leader that it cannot reach.
func (e Evictions) ForLeader(leader protocol.NodeID) Evictions {
	e.Following = slices.DeleteFunc(slices.Clone(e.Following), func(id protocol.NodeID) bool {
		return slices.Contains(e.CutOffFrom[id], leader)
	})
	return e
}

// Copies counts the members of an ISR that are not evicted, or can keep a copy nevertheless.
func (e Evictions) Copies(isr []protocol.NodeID) (n int) {
	for _, id := range isr {
		if !slices.Contains(e.Evicted, id) || slices.Contains(e.Following, id) {
			n++
		}
	}
	return n
}

// IsSecondCopy reports whether an evicted broker belongs in an ISR that has this many other copies.
func (e Evictions) IsSecondCopy(id protocol.NodeID, others int) bool {
	return others < 2 && slices.Contains(e.Following, id)
}

// Excludes reports whether a broker stays out of an ISR that has its minimum with this many other copies.
func (e Evictions) Excludes(id protocol.NodeID, others int) bool {
	return slices.Contains(e.Evicted, id) && !e.IsSecondCopy(id, others)
}

// Verdict is what the active controller has concluded from the reports. It is encoded as JSON.
type Verdict struct {
	Evictions
	// Cause is the evidence against the receiver, if it is evicted.
	Cause string `json:"cause,omitempty"`
	// IsReplaced is set if the receiver is evicted and leads no partition. Its own metadata may be older.
	IsReplaced bool `json:"replaced,omitempty"`
	// Hold is how much longer the receiver's eviction lasts without further evidence. Earlier releases omit it.
	Hold time.Duration `json:"holdNs,omitempty"`
	// CauseLasts is set while further evidence against the receiver arrives.
	CauseLasts bool `json:"causeLasts,omitempty"`
}

// Tag adds the verdict to a BrokerHeartbeat response.
func (v Verdict) Tag(tags *kmsg.Tags) {
	encoded, _ := json.Marshal(v) // It has only numbers and text.
	wire.Liveness.Set(tags, encoded)
}

// VerdictOf returns the verdict of a BrokerHeartbeat response. Without a valid verdict, no broker is evicted.
func VerdictOf(tags *kmsg.Tags) (v Verdict) {
	if encoded := wire.Liveness.Value(tags); len(encoded) == 0 || json.Unmarshal(encoded, &v) != nil {
		return Verdict{}
	}
	return v
}
