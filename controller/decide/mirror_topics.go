package decide

import (
	"bytes"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// This file decides how a mirror creates and grows topics, and what others may not do to them.

// maxMirroredTopicBytes limits a mirrorstate.Topic as JSON.
const maxMirroredTopicBytes = 1024

// beginMirroring returns the record of a new topic's state, if a mirror creates it.
func beginMirroring(img *metadata.Image, topic *kmsg.CreateTopicsRequestTopic) ([]record.Record, error) {
	text, ok := wire.Mirror.Lookup(&topic.UnknownTags)
	if !ok {
		return nil, nil
	}
	state, err := mirrorstate.Decode[mirrorstate.Topic](text[:min(len(text), maxMirroredTopicBytes)])
	switch {
	case err != nil || len(text) > maxMirroredTopicBytes:
		return nil, invalidf("The state of the mirrored topic is invalid.")
	case state.State != mirrorstate.Mirroring || wire.Origin.In(&topic.UnknownTags):
		return nil, invalidf("A mirrored topic must begin empty, in the state %s.", mirrorstate.Mirroring)
	case mirrorstate.IsInternal(topic.Topic):
		return nil, invalidf("The internal topic %s cannot be mirrored.", topic.Topic)
	}
	d, err := runningMirror(img, state.Mirror)
	if err != nil {
		return nil, err
	}
	// The sender may not have seen the last change of the pattern.
	if matches, err := mirrorstate.Matcher(d.Topics); err != nil || !matches(topic.Topic) {
		return nil, violationf("The topic '%s' does not match the pattern of mirror %s.", topic.Topic, d.Name)
	}
	return because([]record.Record{&record.Config{
		ResourceType: metadata.ResourceTopic, ResourceName: topic.Topic, Name: mirrorstate.TopicKey, Value: new(string(mirrorstate.Encode(state))),
	}}, ofMirror(d.Name, "topic found on the source")), nil
}

func runningMirror(img *metadata.Image, name string) (mirrorstate.Definition, error) {
	d, ok := mirrorstate.Find(img, name)
	switch {
	case !ok:
		return d, unknownMirror(name)
	case d.Paused:
		return d, violationf("Mirror %s is paused.", name)
	}
	return d, nil
}

// checkGrowth lets only its mirror add partitions to a read-only topic. That ends with the state
// Mirroring, so that a promotion knows all partitions.
func checkGrowth(img *metadata.Image, t *metadata.Topic, req *kmsg.CreatePartitionsRequestTopic) error {
	state := mirrorstate.TopicOf(img, t.Name)
	id, byMirror := wire.Mirror.Lookup(&req.UnknownTags)
	switch {
	case !byMirror && state.State.IsReadOnly():
		return readOnly(t.Name, state, "the number of partitions")
	case !byMirror:
		return nil
	case !bytes.Equal(id, t.ID[:]):
		return protocol.Errorf(protocol.ErrUnknownTopicID, "The topic '%s' has another ID.", t.Name)
	case state.State != mirrorstate.Mirroring:
		return violationf("A mirror can add partitions to the topic '%s' only in the state %s.", t.Name, mirrorstate.Mirroring)
	}
	_, err := runningMirror(img, state.Mirror)
	return err
}

// checkCopiedConfigs refuses records that change what a mirror copies.
func checkCopiedConfigs(img *metadata.Image, res metadata.Resource, records []record.Record) error {
	if res.Type != metadata.ResourceTopic {
		return nil
	}
	state := mirrorstate.TopicOf(img, res.Name)
	if !state.State.IsReadOnly() {
		return nil
	}
	for _, rec := range records {
		if name := rec.(*record.Config).Name; slices.Contains(mirrorstate.CopiedConfigs(), name) {
			return readOnly(res.Name, state, name)
		}
	}
	return nil
}

func readOnly(topic string, state mirrorstate.Topic, what string) error {
	return violationf("Mirror %s copies %s of the topic '%s' from its source. Change it there, or first run klamm mirror promote.", state.Mirror, what, topic)
}
