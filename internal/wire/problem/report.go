package problem

import (
	"encoding/json"

	"github.com/klamm/klamm/internal/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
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
// topics, and those beyond MaxPerKind, are only counted.
func Summarize(broker int32, all []Problem, mayDescribe func(topic string) bool) []Problem {
	var listed []Problem
	shown, hidden, more := map[Kind]int{}, map[Kind]int{}, map[Kind]int{}
	for _, p := range all {
		switch {
		case p.Topic != "" && !mayDescribe(p.Topic):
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
			listed = append(listed, New(kind, "broker %d has %d of the kind %s in topics that this principal may not describe", broker, n, kind).OnNode(broker))
		}
	}
	return listed
}

// Question is what a client asks a broker to report.
type Question struct {
	// Controllers, if set, are the nodes whose problems the broker fetches in place of its own.
	Controllers []int32 `json:"controllers,omitempty"`
}

// maxQuestionBytes bounds what a node decodes for a client.
const maxQuestionBytes = 4096

// Ask marks a DescribeCluster request as asking for a Report.
func Ask(tags *kmsg.Tags, q Question) {
	text, _ := json.Marshal(q) // numbers always marshal
	wire.Problems.Set(tags, text)
}

// Asked returns the question of a DescribeCluster request, if it has a valid one.
func Asked(tags *kmsg.Tags) (q Question, ok bool) {
	text := wire.Problems.Value(tags)
	ok = len(text) <= maxQuestionBytes && json.Unmarshal(text, &q) == nil
	return q, ok
}

// Attach adds the report to the tags of a DescribeCluster response.
func (r *Report) Attach(tags *kmsg.Tags) {
	text, _ := json.Marshal(r) // numbers and strings always marshal
	wire.Problems.Set(tags, text)
}

// Read returns the report in the tags of a DescribeCluster response, or nil if they have none.
func Read(tags *kmsg.Tags) (*Report, error) {
	text := wire.Problems.Value(tags)
	if text == nil {
		return nil, nil
	}
	r := new(Report)
	if err := json.Unmarshal(text, r); err != nil {
		return nil, err
	}
	return r, nil
}
