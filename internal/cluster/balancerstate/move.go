package balancerstate

import (
	"encoding/json"
	"fmt"
	"iter"
	"slices"
	"strconv"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// ResourceType is that of the config records which list the moves. Kafka has no such type. The
// resource has the topic's name, and each key is a partition's index.
const ResourceType int8 = 101

const (
	// MaxMoves limits the automatic moves in progress, and the steps of one request.
	MaxMoves = 500
	// MaxCauseBytes limits Step.Cause.
	MaxCauseBytes = 200
	// CausePrefix begins the cause of each metadata record that a Step makes.
	CausePrefix = "balancer: "
)

// Move is the record of an automatic move. It stays after the move has ended, until the planner removes it.
type Move struct {
	TopicID string          `json:"topicId"`
	Reason  Reason          `json:"reason"`
	From    protocol.NodeID `json:"from"`
	To      protocol.NodeID `json:"to"`
	// TakenOver is set once an operator has changed or cancelled the reassignment. The balancer
	// leaves the partition alone while the record exists.
	TakenOver bool `json:"takenOver,omitempty"`
}

// Is reports whether a reassignment is this move, and is still the balancer's.
func (m Move) Is(adding, removing []protocol.NodeID) bool {
	return !m.TakenOver && len(adding) == 1 && adding[0] == m.To && len(removing) == 1 && removing[0] == m.From
}

// Key returns where a partition's Move is stored.
func Key(topic string, partition int32) (metadata.Resource, string) {
	return metadata.Resource{Type: ResourceType, Name: topic}, strconv.Itoa(int(partition))
}

// Recorded returns a partition's Move, which may have ended.
func Recorded(img *metadata.Image, t *metadata.Topic, partition int32) (Move, bool) {
	text, found := img.Config(Key(t.Name, partition))
	if !found {
		return Move{}, false
	}
	m, err := Decode[Move]([]byte(text))
	return m, err == nil && m.TopicID == t.ID.String()
}

// InProgress returns a partition's reassignment, if it is the balancer's.
func InProgress(img *metadata.Image, t *metadata.Topic, p *metadata.Partition) (Move, bool) {
	if len(p.AddingReplicas) != 1 {
		return Move{}, false
	}
	m, found := Recorded(img, t, p.ID)
	return m, found && m.Is(p.AddingReplicas, p.RemovingReplicas)
}

// Entry is a Move and its partition.
type Entry struct {
	protocol.TopicPartition
	Move
	// State is the partition while the move is in progress, and otherwise nil.
	State *metadata.Partition
}

// Entries returns the records of all moves, including those of deleted topics.
func Entries(img *metadata.Image) (all []Entry) {
	// Lowering the feature removes all records, and a large cluster has many config resources to search.
	if level, _ := img.Feature(Feature); level == 0 {
		return nil
	}
	for res := range img.ConfigResources() {
		if res.Type == ResourceType {
			all = slices.AppendSeq(all, EntriesOf(img, res.Name))
		}
	}
	return all
}

// EntriesOf yields the records of a topic's moves.
func EntriesOf(img *metadata.Image, topic string) iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		t, exists := img.Topic(topic)
		for key, text := range img.Configs(metadata.Resource{Type: ResourceType, Name: topic}) {
			// The controller has written both.
			index, _ := strconv.ParseInt(key, 10, 32)
			m, _ := Decode[Move]([]byte(text))
			e := Entry{TopicPartition: protocol.TopicPartition{Topic: topic, Partition: int32(index)}, Move: m}
			if exists && m.TopicID == t.ID.String() {
				if p, ok := t.Partition(e.Partition); ok && m.Is(p.AddingReplicas, p.RemovingReplicas) {
					e.State = p
				}
			}
			if !yield(e) {
				return
			}
		}
	}
}

// Action is what a Step asks for.
type Action string

// The actions.
const (
	// Replace moves a replica. During an automatic move, it makes that a repair of another replica, or confirms it.
	Replace Action = "replace"
	// Reorder gives the replicas the order of the request, and elects the first.
	Reorder Action = "reorder"
	// Cancel ends an automatic move.
	Cancel Action = "cancel"
	// Forget removes the record of a move that has ended or was taken over.
	Forget Action = "forget"
)

// Step is the planner's request for one partition.
type Step struct {
	Action Action `json:"action"`
	// Move has no From and To unless the action is Replace. For Forget it is the record.
	Move
	// Epoch is the partition epoch that the planner has seen.
	Epoch protocol.PartitionEpoch `json:"epoch"`
	// ControllerEpoch is that of the planner's image. Under an earlier one, a broker may have
	// seemed to be down only because it found no controller.
	ControllerEpoch protocol.ControllerEpoch `json:"controllerEpoch"`
	// NowMs is the planner's time, because a decision has no clock.
	NowMs int64 `json:"nowMs"`
	// Cause is for the metadata record, such as "broker 4 down for 30m".
	Cause string `json:"cause,omitempty"`
}

// Encode returns a value as it is stored and sent.
func Encode[T Move | Step | Listing](value T) []byte {
	text, _ := json.Marshal(value) // numbers and strings always marshal
	return text
}

// Decode is the inverse of Encode.
func Decode[T Move | Step | Listing](text []byte) (value T, _ error) {
	if err := json.Unmarshal(text, &value); err != nil {
		return value, fmt.Errorf("decode the %T of the balancer: %w", value, err)
	}
	return value, nil
}
