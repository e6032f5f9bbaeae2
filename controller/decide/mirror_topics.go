package decide

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// This file decides how a mirror creates and grows topics, and what others may not do to them.

// maxMirroredTopicBytes limits a mirrorstate.NewTopic as JSON.
const maxMirroredTopicBytes = 1024

// beginMirroring returns the record of a new topic's state, if a mirror creates it. It also returns
// the request with the replication that the copy needs.
func beginMirroring(
	img *metadata.Image, topic *kmsg.CreateTopicsRequestTopic, env Env,
) (*kmsg.CreateTopicsRequestTopic, []record.Record, error) {
	text, ok := wire.Mirror.Lookup(&topic.UnknownTags)
	if !ok {
		return topic, nil, nil
	}
	state, err := mirrorstate.Decode[mirrorstate.NewTopic](text[:min(len(text), maxMirroredTopicBytes)])
	switch {
	case err != nil || len(text) > maxMirroredTopicBytes:
		return nil, nil, invalidf("The state of the mirrored topic is invalid.")
	case state.State != mirrorstate.Mirroring || wire.Origin.In(&topic.UnknownTags):
		return nil, nil, invalidf("A mirrored topic must begin empty, in the state %s.", mirrorstate.Mirroring)
	case mirrorstate.IsInternal(topic.Topic):
		return nil, nil, invalidf("The internal topic %s cannot be mirrored.", topic.Topic)
	}
	d, err := runningMirror(img, state.Mirror)
	if err != nil {
		return nil, nil, err
	}
	// The sender may not have seen the last change of the pattern.
	if creates := mirrorstate.Creator(img, d); !creates(topic.Topic) {
		return nil, nil, violationf("The topic '%s' does not match the pattern of mirror %s.", topic.Topic, d.Name)
	}
	records := []record.Record{&record.Config{
		ResourceType: metadata.ResourceTopic,
		ResourceName: topic.Topic,
		Name:         mirrorstate.TopicKey,
		Value:        new(string(mirrorstate.Encode(state.Topic))),
	}}
	return withReplication(img, *topic, state.Source, env), because(records, ofMirror(d.Name, "topic found on the source")), nil
}

// withReplication raises the cluster's defaults to what the source's topic has. The controller decides
// that, because a broker's file may have other defaults.
func withReplication(
	img *metadata.Image, topic kmsg.CreateTopicsRequestTopic, source mirrorstate.Replication, env Env,
) *kmsg.CreateTopicsRequestTopic {
	defaults := mirrorstate.Replication{Replicas: int(env.ReplicationFactor), MinISR: int(topicValue(img, env, topic.Topic, minISRKey).Int)}
	wanted := source.ForCopy(defaults, len(placeable(img)))
	if wanted.Replicas > defaults.Replicas {
		topic.ReplicationFactor = int16(wanted.Replicas)
	}
	if wanted.MinISR > defaults.MinISR {
		minISR := kmsg.CreateTopicsRequestTopicConfig{Name: minISRKey, Value: new(strconv.Itoa(wanted.MinISR))}
		topic.Configs = append(slices.Clip(topic.Configs), minISR)
	}
	return &topic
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
		return violationf("Mirror %s copies the number of partitions of the topic '%s' from its source. Change it there, or first run klamm mirror promote.",
			state.Mirror, t.Name)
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

// checkCopiedConfigs refuses records that change what a mirror is copying. During a pause, the operator
// can correct a value that would delete records after a failover.
func checkCopiedConfigs(img *metadata.Image, res metadata.Resource, records []record.Record) error {
	if res.Type != metadata.ResourceTopic {
		return nil
	}
	state := mirrorstate.TopicOf(img, res.Name)
	d, _ := mirrorstate.Find(img, state.Mirror)
	if state.State != mirrorstate.Mirroring || d.Paused {
		return nil
	}
	for _, rec := range records {
		if name := rec.(*record.Config).Name; slices.Contains(mirrorstate.CopiedConfigs(), name) {
			return violationf("Mirror %s copies %s of the topic '%s' from its source. Change it there, override it with klamm mirror alter --topic-config, "+
				"or first run klamm mirror promote or pause.", state.Mirror, name, res.Name)
		}
	}
	return nil
}
