package metadata

import (
	"fmt"
	"iter"

	"github.com/klamm/klamm/protocol"
)

// OriginConfig is the name of the config record that holds a topic's Origin. The config APIs neither
// show nor change it.
const OriginConfig = "klamm.restore.origin"

// RestoreState is how far the restore of a topic has come. It only advances.
type RestoreState string

// The states, in order.
const (
	// RestoreLoading: leaders load the records, and refuse clients.
	RestoreLoading RestoreState = "loading"
	// RestoreCopying: the topic serves, but its tiered segments may still be those of the backup.
	RestoreCopying RestoreState = "copying"
	// RestoreDone: the topic no longer needs the backup.
	RestoreDone RestoreState = "done"
)

// Origin is the backup from which a topic is restored.
type Origin struct {
	// Store and Topic are IDs in the backup, and Point names the recovery point.
	Store, Topic protocol.UUID
	Point        string
	State        RestoreState
	// SinceMs is when the state began, by the clock of the command or broker that has set it.
	SinceMs int64
}

const originLayout = "%s %s %s %s %d"

// String returns the value of OriginConfig.
func (o Origin) String() string {
	return fmt.Sprintf(originLayout, o.Store, o.Topic, o.Point, o.State, o.SinceMs)
}

// ParseOrigin reads what Origin.String returns.
func ParseOrigin(text string) (o Origin, _ error) {
	var store, topic string
	_, err := fmt.Sscanf(text, originLayout, &store, &topic, &o.Point, &o.State, &o.SinceMs)
	o.Store, _ = protocol.ParseUUID(store) // the comparison below finds an invalid ID
	o.Topic, _ = protocol.ParseUUID(topic)
	if err != nil || o.String() != text || (o.State != RestoreLoading && o.State != RestoreCopying && o.State != RestoreDone) {
		return Origin{}, fmt.Errorf("%.200q is not the origin of a restored topic", text)
	}
	return o, nil
}

// Origin returns the origin of a topic, or the zero value if it was not restored.
func (img *Image) Origin(topic string) (o Origin) {
	if text, ok := img.Config(Resource{Type: ResourceTopic, Name: topic}, OriginConfig); ok {
		o, _ = ParseOrigin(text) // the controller has validated it
	}
	return o
}

// RestoredTopics yields the topics that have an origin.
func (img *Image) RestoredTopics() iter.Seq2[*Topic, Origin] {
	return func(yield func(*Topic, Origin) bool) {
		for t := range img.Topics() {
			if o := img.Origin(t.Name); o.State != "" && !yield(t, o) {
				return
			}
		}
	}
}
