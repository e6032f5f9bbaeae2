package liveness

import (
	"encoding/json"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

// Evictions names the brokers that stay out of every partition that can do without them.
type Evictions struct {
	Evicted []protocol.NodeID `json:"evicted"`
	// Unreachable are the evicted brokers that their peers cannot reach. Only the controller needs them.
	Unreachable []protocol.NodeID `json:"-"`
	// Following are the unreachable brokers that still fetch from their peers.
	Following []protocol.NodeID `json:"following,omitempty"`
}

// IsSecondCopy reports whether an evicted broker belongs in an ISR that has this many other members.
func (e Evictions) IsSecondCopy(id protocol.NodeID, others int) bool {
	return others < 2 && slices.Contains(e.Following, id)
}

// Excludes reports whether a broker stays out of an ISR that has its minimum with this many other members.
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
