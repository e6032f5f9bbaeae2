package balancerstate

import (
	"fmt"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

// Clients send ReportCall, and the planner sends SuspectsCall to each broker.
var (
	ReportCall   = wire.Call[Question, Response]{Route: wire.DescribeBalancer, Selects: func(q Question) bool { return q.Report }}
	SuspectsCall = wire.Call[Question, Response]{Route: wire.ListSuspects, Selects: func(q Question) bool { return !q.Report }}
)

// Question is the request of both calls.
type Question struct {
	// Report asks the planner for its Report. Otherwise the planner is asking for a broker's Suspects.
	Report bool `json:"report,omitempty"`
}

// Response is the response of both calls.
type Response struct {
	// Planner is the broker that plans, as far as this one knows. Only that one sends a Report.
	Planner protocol.NodeID `json:"planner"`
	Report  *Report         `json:"report,omitempty"`
	// SinceOperatorMs is how long ago this broker has last seen an operator start a reassignment, if it has.
	SinceOperatorMs *int64 `json:"sinceOperatorMs,omitempty"`
	Suspects
}

// CopiesCall tells a broker where to create the replicas of the moves that are about to start.
// AlterReplicaLogDirs does the same (KIP-113), but needs a permission that brokers lack.
var CopiesCall = wire.Call[Copies, struct{}]{Route: wire.AnnounceCopies}

// Copies lists new replicas by the path of their log directory.
type Copies map[string][]protocol.TopicPartition

// Listing is in wire.Balancer of each automatic move in a ListPartitionReassignments response, if the request has that field.
type Listing struct {
	Reason         Reason `json:"reason"`
	BytesPerSecond int64  `json:"bytesPerSecond"`
}

// Suspects are the partitions whose replica on a broker may lack records.
type Suspects struct {
	Damaged []protocol.TopicPartition `json:"damaged,omitempty"`
	// Lost have a loss that no operator has acknowledged.
	Lost []protocol.TopicPartition `json:"lost,omitempty"`
}

// Report is what the balancer does, or in the mode Off what it would do in the mode Full.
type Report struct {
	Mode Mode `json:"mode"`
	// PausedUntilMs is the end of the pause, or 0 if there is none now.
	PausedUntilMs int64 `json:"pausedUntilMs"`
	// Notes are sentences about the brokers, such as "Broker 4 has been down for 41m."
	Notes []string `json:"notes"`
	// Work is sorted by reason, the most urgent first. It is empty if the cluster needs no move.
	Work []Work `json:"work"`
}

// State is how far some Work is.
type State string

// The states.
const (
	Copying State = "copying"
	Planned State = "planned" // its moves start as others end, or would start in another mode
	Waiting State = "waiting" // it needs no operator
	Blocked State = "blocked"
)

// Work is the partitions that have the same reason, state and obstacle.
type Work struct {
	Reason     Reason `json:"reason"`
	State      State  `json:"state"`
	Partitions int    `json:"partitions"`
	// Bytes are still to be copied, or for a broker without partitions to be freed.
	Bytes int64 `json:"bytes"`
	// LeftMs estimates the time until a copy ends at the rate that applies. It is 0 in the other states.
	LeftMs int64 `json:"leftMs,omitempty"`
	// Why explains the states Waiting and Blocked. If Topic is set, it is an Obstacle of that partition.
	Why string `json:"why,omitempty"`
	// Topic and Partition name the first partition that has the Obstacle.
	Topic     string `json:"topic,omitempty"`
	Partition int32  `json:"partition"`
}

// Explanation returns Why with its subject.
func (w Work) Explanation() string {
	if w.Topic == "" {
		return w.Why
	}
	return fmt.Sprintf("%s-%d %s", w.Topic, w.Partition, w.Why)
}

// Anonymous returns the work for a client that may not describe its topic.
func (w Work) Anonymous() Work {
	w.Why, w.Topic, w.Partition = "a partition "+w.Why, "", 0
	return w
}
