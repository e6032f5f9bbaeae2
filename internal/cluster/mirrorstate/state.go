package mirrorstate

import (
	"cmp"
	"encoding/json"
	"fmt"
	"iter"
	"strconv"
	"strings"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

const (
	// Feature is finalized by the first mirror. A broker supports it if it has klamm.mirror.sources.dir.
	Feature = "klamm.mirror.version"
	// FeatureMax is the highest level of Feature.
	FeatureMax = 1

	// MaxMirrors limits a cluster's mirrors, each of which has a connection to every broker of its source.
	MaxMirrors = 16
	// MaxPatternBytes limits each pattern of a Definition.
	MaxPatternBytes = 4096
)

// The config records. A mirror is a resource of a type that Kafka does not have, with DefinitionKey
// and the keys of records.go. TopicKey and the notes belong to the mirrored topic, so they end with it.
const (
	ResourceType int8 = 100

	KeyPrefix     = "klamm.mirror."
	DefinitionKey = KeyPrefix + "definition"
	TopicKey      = KeyPrefix + "topic"
)

// IsTopicKey reports whether a topic's config record belongs to a mirror.
func IsTopicKey(name string) bool { return strings.HasPrefix(name, KeyPrefix) }

// Definition is a mirror.
type Definition struct {
	// Name is also that of the source's file in klamm.mirror.sources.dir, without ".properties".
	Name string `json:"name"`
	// ClusterID is the source's. Brokers copy nothing from another cluster.
	ClusterID string `json:"clusterId"`
	// Topics and Groups are regular expressions for whole names. An empty one matches nothing.
	Topics string `json:"topics"`
	Groups string `json:"groups"`
	// Paused stops everything: records, new topics, configs and group offsets.
	Paused bool `json:"paused,omitempty"`
	// AllNames lets Topics select every application's topic. A mirror of release bfd54c24 lacks it, and keeps its selection.
	AllNames bool `json:"allNames,omitempty"`
	// FormerTopics is the pattern that a promotion of all topics has cleared. The mirror still reports what it selects.
	FormerTopics string `json:"formerTopics,omitempty"`
	// Overrides replace the source's values of some CopiedConfigs in all topics.
	Overrides map[string]string `json:"overrides,omitempty"`
}

// Validate checks what does not depend on the cluster.
func (d Definition) Validate() error {
	if protocol.ValidateTopicName(d.Name) != nil || strings.HasPrefix(d.Name, ".") {
		return fmt.Errorf("%.100q cannot name a mirror; use letters, digits, '.', '_' and '-'", d.Name)
	}
	if d.ClusterID == "" || len(d.ClusterID) > MaxPatternBytes {
		return fmt.Errorf("mirror %s lacks the cluster ID of its source", d.Name)
	}
	for _, pattern := range []string{d.Topics, d.Groups} {
		if _, err := Matcher(pattern); err != nil {
			return err
		}
	}
	return validateOverrides(d.Overrides)
}

// State is the stage of a mirrored topic. It is empty for any other topic.
type State string

// The states. Only the first two alternate.
const (
	// Mirroring: the leaders append the source's batches.
	Mirroring State = "mirroring"
	// Paused: nothing is appended.
	Paused State = "paused"
	// Closing: the leaders abort the open transactions.
	Closing State = "closing"
	// Promoted: the topic is an ordinary one.
	Promoted State = "promoted"
)

// IsReadOnly reports whether clients may not write.
func (s State) IsReadOnly() bool { return s != "" && s != Promoted }

// Topic is the state of a mirrored topic.
type Topic struct {
	Mirror string `json:"mirror"`
	// SourceID is the topic's ID on the source. It is empty if the source has no topic IDs.
	SourceID string `json:"sourceId,omitempty"`
	// StartMs is when the topic was created here.
	StartMs int64 `json:"startMs"`
	State   State `json:"state"`
	// CaughtUp is set once the first copy has ended. Group offsets are copied, and wait for the topic, from then on.
	CaughtUp bool `json:"caughtUp,omitempty"`
	// FailingOver is set while a failover keeps the topic paused. No group offsets are copied then, because
	// the failover may already have closed a topic that lacks the output behind them.
	FailingOver bool `json:"failingOver,omitempty"`
	// Promoting is set from the pause of a promotion on, unless the copy resumes or a failover takes over.
	Promoting bool `json:"promoting,omitempty"`
	// SourceDeleted is set while the mirror keeps the copy of a topic that the source has deleted. Its partitions
	// fetch nothing and have no lag. The mark ends with the copy, or when the source lists the name again.
	SourceDeleted bool `json:"sourceDeleted,omitempty"`
}

// IsCopying reports whether the copy has not ended yet.
func (t Topic) IsCopying() bool { return t.State == Mirroring || t.State == Paused }

// TakesRounds reports whether the periodic rounds may write the positions of groups. While a command
// ends the copy, it writes the final positions, which a late round must not replace.
func (t Topic) TakesRounds() bool { return t.IsCopying() && !t.FailingOver && !t.Promoting }

// NewTopic is a mirror's request to create a topic.
type NewTopic struct {
	Topic
	// Source is what the copy must have at least, as far as the brokers allow.
	Source Replication `json:"source,omitzero"`
}

// Note is a kind of fact about one partition of a mirrored topic, which must outlast its leader.
type Note string

// The notes.
const (
	// Stopped says why the partition can never continue, such as the offset at which the source differs.
	Stopped Note = "stopped"
	// Unverified says where the source may have removed a tombstone or a transaction marker before it was copied.
	Unverified Note = "unverified"
	// Skipped says which offsets the source had deleted before they were copied.
	Skipped Note = "skipped"
	// End is the log end offset at which the copy has ended, in decimal. It exists from the state Closing on.
	End Note = "end"
	// StableEnd is the last stable offset at that time, if it was lower. A failover has aborted the transactions from there on.
	StableEnd Note = "stable"
)

// MaxNoteBytes limits the text of a note.
const MaxNoteBytes = 512

// Key returns the name of the note's config record.
func (n Note) Key(partition int32) string {
	return KeyPrefix + string(n) + "." + strconv.Itoa(int(partition))
}

// Of returns the note of a partition, or "".
func (n Note) Of(img *metadata.Image, topic string, partition int32) string {
	text, _ := img.Config(metadata.Resource{Type: metadata.ResourceTopic, Name: topic}, n.Key(partition))
	return text
}

// Encode returns the JSON of a value of this package.
func Encode[T Definition | Topic | NewTopic | Change | Recopy | []Problem](value T) []byte {
	text, _ := json.Marshal(value) // numbers and strings always marshal
	return text
}

func lookup[T Definition | Topic | []Problem](img *metadata.Image, res metadata.Resource, key string) (value T, found bool) {
	text, found := img.Config(res, key)
	if found {
		_ = json.Unmarshal([]byte(text), &value) // the controller has written it
	}
	return value, found
}

// Find returns a mirror.
func Find(img *metadata.Image, name string) (Definition, bool) {
	return lookup[Definition](img, Resource(name), DefinitionKey)
}

// IsActive reports whether Feature is finalized. Otherwise there are no mirrors.
func IsActive(img *metadata.Image) bool {
	level, _ := img.Feature(Feature)
	return level > 0
}

// All returns the mirrors, by name.
func All(img *metadata.Image) (all []Definition) {
	if !IsActive(img) {
		return nil
	}
	for res := range img.ConfigResources() {
		if res.Type != ResourceType {
			continue
		}
		if d, ok := Find(img, res.Name); ok {
			all = append(all, d)
		}
	}
	return all
}

// TopicOf returns the state of a topic, or the zero value if no mirror has it.
func TopicOf(img *metadata.Image, topic string) Topic {
	t, _ := lookup[Topic](img, metadata.Resource{Type: metadata.ResourceTopic, Name: topic}, TopicKey)
	return t
}

// IsMirrored reports whether a mirror has a topic, in any state. It is much cheaper than TopicOf.
func IsMirrored(img *metadata.Image, topic string) bool {
	_, found := img.Config(metadata.Resource{Type: metadata.ResourceTopic, Name: topic}, TopicKey)
	return found
}

// Topics yields the topics of all mirrors, including the promoted ones.
func Topics(img *metadata.Image) iter.Seq2[*metadata.Topic, Topic] {
	return func(yield func(*metadata.Topic, Topic) bool) {
		if !IsActive(img) {
			return
		}
		for t := range img.Topics() {
			if state := TopicOf(img, t.Name); state.State != "" && !yield(t, state) {
				return
			}
		}
	}
}

// SharedUntil returns the offset from which a promoted partition may lack committed records of its source,
// given its notes. A stopped partition may differ anywhere, and one that was added later has no notes.
func SharedUntil(noted func(Note) string) int64 {
	if noted(Stopped) != "" {
		return 0
	}
	offset, _ := strconv.ParseInt(cmp.Or(noted(StableEnd), noted(End)), 10, 64)
	return offset
}
