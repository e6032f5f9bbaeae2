// Package explain defines what a coordinator reports about a group's rebalances, and how
// the report travels.
//
// A DescribeGroups request asks for it with an empty tagged field, which Kafka ignores. Each
// group in the response then has the same field, with the report as JSON. It therefore needs
// the same permission as DescribeGroups, and it names no topics.
package explain

import (
	"encoding/json"
	"time"

	"github.com/klamm/klamm/internal/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Group is the report on a group of any type.
type Group struct {
	// Type is classic, consumer, share or streams.
	Type  string `json:"type"`
	State string `json:"state"`
	// Epoch is the group epoch, or the generation of a classic group.
	Epoch   int32 `json:"epoch"`
	Members int   `json:"members"`
	// Now is the coordinator's time. Since is when it loaded the group's partition; it knows
	// of no earlier rebalances.
	Now   time.Time `json:"now"`
	Since time.Time `json:"since"`
	// Rebalances are the most recent ones, oldest first.
	Rebalances []Rebalance `json:"rebalances"`
	// Waiting says what keeps the group from being stable, the most important first.
	// OmittedWaiting counts further entries.
	Waiting        []Wait `json:"waiting"`
	OmittedWaiting int    `json:"omittedWaiting,omitempty"`
}

// Rebalance is the time from a change until the group is stable or empty again.
type Rebalance struct {
	Started time.Time `json:"started"`
	// Ended is zero while the rebalance is in progress. Epoch and Members are its result.
	Ended   time.Time `json:"ended,omitzero"`
	Epoch   int32     `json:"epoch,omitempty"`
	Members int       `json:"members"`
	// Events has the cause first, and then the latest events. OmittedEvents lie in between.
	Events        []Event `json:"events"`
	OmittedEvents int     `json:"omittedEvents,omitempty"`
}

// Event started or prolonged a rebalance.
type Event struct {
	Time  time.Time `json:"time"`
	Cause Cause     `json:"cause"`
	// Member is nil if no member caused it.
	Member *Member `json:"member,omitempty"`
	// Detail may quote the reason that a client gave (KIP-800).
	Detail string `json:"detail,omitempty"`
}

// Cause classifies an event.
type Cause string

// The causes. A member is gone after Left, Removed, SessionTimeout and RebalanceTimeout.
const (
	Joined              Cause = "joined"
	Rejoined            Cause = "rejoined"
	Left                Cause = "left"
	Removed             Cause = "removed"
	SessionTimeout      Cause = "session timed out"
	RebalanceTimeout    Cause = "rebalance timed out"
	SubscriptionChanged Cause = "subscription changed"
	TopicsChanged       Cause = "topics changed"
	ConfigChanged       Cause = "configuration changed"
	ProtocolChanged     Cause = "protocol changed"
	AssignmentFailed    Cause = "assignment failed"
)

// Member identifies a member. The coordinator shortens very long values.
type Member struct {
	ID         string `json:"id"`
	InstanceID string `json:"instanceId,omitempty"`
	ClientID   string `json:"clientId"`
	Host       string `json:"host"`
}

// Wait is one thing that a group waits for.
type Wait struct {
	// Member is nil if the group does not wait for a member.
	Member *Member `json:"member,omitempty"`
	// For completes "waiting for the member ..." or "waiting for ...".
	For string `json:"for"`
	// Deadline is when the coordinator stops waiting, if that is known.
	Deadline time.Time `json:"deadline,omitzero"`
}

// Request asks for reports. tags are those of a DescribeGroups request.
func Request(tags *kmsg.Tags) { wire.Explain.Set(tags, nil) }

// Requested reports whether a request asks for them.
func Requested(tags *kmsg.Tags) bool {
	return wire.Explain.In(tags)
}

// Attach adds the report to the tags of a described group.
func (g *Group) Attach(tags *kmsg.Tags) error {
	text, err := json.Marshal(g)
	if err == nil {
		wire.Explain.Set(tags, text)
	}
	return err
}

// Read returns the report in the tags of a described group, or nil if they have none.
func Read(tags *kmsg.Tags) (*Group, error) {
	text, ok := wire.Explain.Lookup(tags)
	if !ok {
		return nil, nil
	}
	g := new(Group)
	return g, json.Unmarshal(text, g)
}
