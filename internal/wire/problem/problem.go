// Package problem defines what can be wrong with a cluster. One list of problems feeds
// klamm cluster health, the console, the klamm_problems metric and the alerts.
//
// A broker knows some problems that Kafka's APIs do not show. A DescribeCluster request asks
// for them in a tagged field, which Kafka and earlier releases ignore, and the response has a
// Report as JSON in the same field (report.go). The admin client adds what it sees itself.
package problem

import (
	"fmt"
	"time"
)

// Severity says whether a problem makes the cluster unhealthy.
type Severity string

// Only an Error makes the cluster unhealthy.
const (
	Error   Severity = "error"
	Warning Severity = "warning"
)

// Problem is one thing that is wrong.
type Problem struct {
	Kind Kind `json:"kind"`
	// Severity travels with the problem, because a client may not know a newer broker's kind.
	Severity Severity `json:"severity"`
	// Node is the broker or voter that the problem is about, if any.
	Node *int32 `json:"node,omitempty"`
	// Topic, Group and TransactionalID are set if the message names one. Only a principal that may describe them gets
	// the message.
	Topic           string `json:"topic,omitempty"`
	Group           string `json:"group,omitempty"`
	TransactionalID string `json:"transactionalId,omitempty"`
	// Message says what is wrong, and then what to do. It may contain users' text.
	Message string `json:"message"`
	// Help is the section of the manual for the kind. The admin client sets it.
	Help string `json:"help,omitempty"`
}

// New returns a problem with a formatted message.
func New(kind Kind, format string, args ...any) Problem {
	return Problem{Kind: kind, Severity: kind.Severity(), Message: fmt.Sprintf(format, args...)}
}

// OnNode returns the problem with its node set.
func (p Problem) OnNode(id int32) Problem {
	p.Node = &id
	return p
}

// OfTopic returns the problem with its topic set.
func (p Problem) OfTopic(name string) Problem {
	p.Topic = name
	return p
}

// OfGroup returns the problem with its group.
func (p Problem) OfGroup(name string) Problem {
	p.Group = name
	return p
}

// OfTransactionalID returns the problem with its transactional ID.
func (p Problem) OfTransactionalID(id string) Problem {
	p.TransactionalID = id
	return p
}

// OfflineDir is the problem of a failed log directory. Kafka's brokers show it too.
func OfflineDir(broker int32, path string, cause error) Problem {
	return New(DirOffline, "log directory %s of broker %d is offline: %v; repair or replace the disk, and restart the broker", path, broker, cause).OnNode(broker)
}

// ShortDir is the problem of a log directory with little free space. Kafka's brokers show it too.
func ShortDir(broker int32, path string, total, free int64) Problem {
	return New(DiskShort, "log directory %s of broker %d is short of space, with %d of %d bytes free; lower the retention of topics, or add space",
		path, broker, free, total).OnNode(broker)
}

// WithoutVote is the problem of a running controller that is no voter.
func WithoutVote(controller int32, voters int) Problem {
	if voters%2 == 0 {
		return New(ControllerWithoutVote, "controller %d has no vote, and %s; run klamm cluster quorum add %[1]d", controller, describeEven(voters)).OnNode(controller)
	}
	return New(ControllerWithoutVote, "controller %d has no vote, so it cannot stand in for a voter; run klamm cluster quorum add %[1]d and keep the number of voters odd, "+
		"or remove its controller role", controller).OnNode(controller)
}

// EvenQuorum is the problem of a quorum with an even number of voters.
func EvenQuorum(voters int) Problem {
	return New(EvenVoters, "%s; add a voter with klamm cluster quorum add", describeEven(voters))
}

func describeEven(voters int) string {
	if voters == 2 {
		return "the quorum has 2 voters, and so tolerates no failure"
	}
	return fmt.Sprintf("the quorum has %d voters, which tolerate no more failures than %d", voters, voters-1)
}

// Usage is how much of one of its limits a broker uses.
type Usage struct {
	Used, Limit int64
	// Reached is set if clients are refused, or the next new one would be.
	Reached bool
	// Largest is what uses the most of a limit that is reached. It is zero if that is not known.
	Largest User
}

// ReachedFor is how long after a refusal a limit counts as reached. Refused clients retry much sooner.
const ReachedFor = time.Minute

// User is one object that uses a limit, or several with similar names, of which Name is an example.
type User struct {
	Name    string
	Objects int
	Used    int64
}
