package problem

import (
	"time"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/internal/wire/liveness"
	"github.com/klamm/klamm/protocol"
)

// MaxPerKind bounds the problems of one kind that a Report spells out.
const MaxPerKind = 10

// Report is what a broker tells a principal that has Describe on the cluster.
type Report struct {
	Broker   int32     `json:"broker"`
	Problems []Problem `json:"problems,omitempty"`
	// HiddenTopics counts the topics that the principal may not describe, and HiddenImpaired
	// those of their partitions that lack a leader or an in-sync replica.
	HiddenTopics   int `json:"hiddenTopics,omitempty"`
	HiddenImpaired int `json:"hiddenImpaired,omitempty"`
	// Backup is nil unless the broker is configured for one.
	Backup *Backup `json:"backup,omitempty"`
	Delays Delays  `json:"delays,omitzero"`
	// Voters are the voters that the broker last knew, which nobody else can tell without an active controller.
	Voters []int32 `json:"voters,omitempty"`
	// Backlogs describes the partitions that the broker leads and the principal may describe, if the Question asks for that.
	Backlogs []liveness.Backlog `json:"backlogs,omitempty"`
	// Evicted are the brokers that the active controller has evicted.
	Evicted []protocol.NodeID `json:"evicted,omitempty"`
}

// Delays are the 90th percentiles of what a broker has recently waited for.
type Delays struct {
	// Disk is the age of its oldest pending write.
	Disk time.Duration `json:"diskNs"`
	// CPU is by how much its timers were late.
	CPU time.Duration `json:"cpuNs"`
	// Peers has the round-trip times of its pings by broker ID. For a silent peer, it has the length of the silence.
	Peers map[int32]time.Duration `json:"peersNs,omitempty"`
}

// Backup says how recent the backup is.
type Backup struct {
	IntervalMs int64 `json:"intervalMs"`
	// AtomicMs is the Unix time of the newest atomic recovery point, or 0 if none is known.
	AtomicMs int64 `json:"atomicMs"`
	// AgeMs is that point's age by the broker's clock, or -1.
	AgeMs int64 `json:"ageMs"`
}

// Summarize returns a broker's problems as a principal may see them. Those about hidden
// resources, and those beyond MaxPerKind, are only counted.
func Summarize(broker int32, all []Problem, mayDescribe func(Problem) bool) []Problem {
	var listed []Problem
	shown, hidden, more := map[Kind]int{}, map[Kind]int{}, map[Kind]int{}
	for _, p := range all {
		switch {
		case !mayDescribe(p):
			hidden[p.Kind]++
		case shown[p.Kind] == MaxPerKind:
			more[p.Kind]++
		default:
			shown[p.Kind]++
			listed = append(listed, p.OnNode(broker))
		}
	}
	for _, kind := range BrokerKinds() {
		if n := more[kind]; n > 0 {
			listed = append(listed, New(kind, "broker %d has %d more of the kind %s", broker, n, kind).OnNode(broker))
		}
		if n := hidden[kind]; n > 0 {
			listed = append(listed, New(kind, "broker %d has %d of the kind %s in resources that this principal may not describe", broker, n, kind).OnNode(broker))
		}
	}
	return listed
}

// Question is what a client asks a broker to report.
type Question struct {
	// Controllers, if set, are the nodes whose problems the broker fetches in place of its own.
	Controllers []int32 `json:"controllers,omitempty"`
	// Voters asks for Report.Voters. Earlier releases ignore it.
	Voters bool `json:"voters,omitempty"`
	// Backlogs asks for Report.Backlogs.
	Backlogs bool `json:"backlogs,omitempty"`
}

// Clients send Call to a broker, which sends ControllerCall to the controllers that the Question names.
var (
	Call           = wire.Call[Question, Report]{Route: wire.BrokerProblems}
	ControllerCall = wire.Call[Question, Report]{Route: wire.ControllerProblems}
)
