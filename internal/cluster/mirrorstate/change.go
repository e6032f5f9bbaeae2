package mirrorstate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

// A mirror changes the metadata with Kafka's requests, to which it adds wire.Mirror. Each needs
// ClusterAction, or Alter and AlterConfigs, on the cluster, and no other permission.
//
//	CreateTopics             on a topic: its NewTopic as JSON, in the state Mirroring
//	CreatePartitions         on a topic: the 16 bytes of the local topic ID
//	IncrementalAlterConfigs  on the only resource, a topic with the mirror's name and no configs: a Change as JSON
//
// The response to a Change has the empty field on that resource, which shows that the controller has understood it.
//
// Release bfd54c24 copies offsets with an OffsetCommit that has the empty field at its top level, with the
// same permissions. Later releases use that only during an upgrade, and otherwise package mirrorgroups.

// Change alters one mirror, entirely or not at all. Repeating it changes nothing.
type Change struct {
	Mirror string `json:"mirror"`
	// Create adds the mirror, unless an equal one exists. The first finalizes Feature.
	Create *Definition `json:"create,omitempty"`
	// Topics, Groups, Paused and Overrides replace those fields of the Definition.
	Topics    *string            `json:"topics,omitempty"`
	Groups    *string            `json:"groups,omitempty"`
	Paused    *bool              `json:"paused,omitempty"`
	Overrides *map[string]string `json:"overrides,omitempty"`
	// AllNames and KeepsWatching qualify Topics. The first sets Definition.AllNames, and the second Definition.FormerTopics.
	AllNames      bool `json:"allNames,omitempty"`
	KeepsWatching bool `json:"keepsWatching,omitempty"`
	// Delete removes the mirror, and the records of its topics. It is refused while one is not promoted.
	Delete bool `json:"delete,omitempty"`

	TopicChanges []TopicChange `json:"topicChanges,omitempty"`
	// GroupConfigs sets configs of groups, by group and key.
	GroupConfigs map[string]map[string]string `json:"groupConfigs,omitempty"`
	// Problems replaces the KnownProblems.
	Problems *[]Problem `json:"problems,omitempty"`
	// BeginRecopy records a Recopy. EndRecopy removes the one with that topic and ReplacedID.
	BeginRecopy *Recopy `json:"beginRecopy,omitempty"`
	EndRecopy   *Recopy `json:"endRecopy,omitempty"`
}

// TopicChange alters a topic of the mirror. It has no effect if the topic was deleted.
type TopicChange struct {
	// ID is the local topic ID.
	ID string `json:"id"`
	// State, if set, is the topic's next state, or its present one. Closing needs the note End of every partition.
	State State `json:"state,omitempty"`
	// CaughtUp sets Topic.CaughtUp.
	CaughtUp bool `json:"caughtUp,omitempty"`
	// FailingOver sets Topic.FailingOver, until the topic leaves the state Paused.
	FailingOver bool `json:"failingOver,omitempty"`
	// Promoting sets Topic.Promoting in the state Paused.
	Promoting bool `json:"promoting,omitempty"`
	// SourceDeleted replaces Topic.SourceDeleted. A controller of release 6dcfe76d ignores it.
	SourceDeleted *bool `json:"sourceDeleted,omitempty"`
	// Configs sets keys of CopiedConfigs. It has an effect only while the topic is being copied.
	Configs map[string]string `json:"configs,omitempty"`
	Notes   []NoteChange      `json:"notes,omitempty"`
}

// NoteChange sets a note. An empty text removes it, which is refused for Stopped. End can be set only in the state Paused.
type NoteChange struct {
	Note      Note   `json:"note"`
	Partition int32  `json:"partition"`
	Text      string `json:"text"`
	// StableEnd is set with End, if transactions are open. It is no NoteChange of its own, which release bfd54c24 would refuse.
	StableEnd *int64 `json:"stableEnd,omitempty"`
}

// MaxChangeItems is how many topics and notes a sender puts into one Change.
const MaxChangeItems = 500

var errNotUnderstood = errors.New("the active controller does not support mirrors; upgrade all nodes")

// Send sends the change to a broker or to the active controller.
func (c Change) Send(ctx context.Context, do func(context.Context, kmsg.Request) (kmsg.Response, error)) error {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: c.Mirror}}
	wire.Mirror.Set(&req.Resources[0].UnknownTags, Encode(c))
	resp, err := do(ctx, req)
	if err != nil {
		return err
	}
	for _, result := range resp.(*kmsg.IncrementalAlterConfigsResponse).Resources {
		code := protocol.Error(result.ErrorCode)
		switch understood := wire.Mirror.In(&result.UnknownTags); {
		case !understood && (code == protocol.None || code == protocol.ErrUnknownTopicOrPartition):
			return errNotUnderstood
		case code == protocol.None:
			return nil
		case result.ErrorMessage != nil:
			return protocol.Errorf(code, "%s", *result.ErrorMessage)
		default:
			return code
		}
	}
	return errNotUnderstood
}

// Decode reads what Encode returns.
func Decode[T Topic | NewTopic | Change](text []byte) (value T, _ error) {
	if err := json.Unmarshal(text, &value); err != nil {
		return value, fmt.Errorf("decode the %T of a mirror: %w", value, err)
	}
	return value, nil
}
