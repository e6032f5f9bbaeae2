package decide

import (
	"cmp"
	"maps"
	"slices"

	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// This file decides the parts of a mirrorstate.Change that concern neither the definition nor an existing topic.

func (e *mirrorEdit) recordProblems(problems *[]mirrorstate.Problem) error {
	switch {
	case problems == nil:
	case len(*problems) == 0:
		e.set(e.resource(), mirrorstate.ProblemsKey, nil, "problems resolved")
	default:
		text := string(mirrorstate.Encode(*problems))
		if len(text) > record.MaxStringBytes {
			return errValueTooLong
		}
		e.set(e.resource(), mirrorstate.ProblemsKey, &text, "problems found")
	}
	return nil
}

func (e *mirrorEdit) beginRecopy(r *mirrorstate.Recopy) error {
	if r == nil {
		return nil
	}
	t, exists := e.img.Topic(r.Topic)
	text := mirrorstate.Encode(*r)
	earlier, isRecorded := mirrorstate.FindRecopy(e.img, e.mirror, r.Topic)
	switch {
	case isRecorded && earlier.ReplacedID != r.ReplacedID:
		return violationf("The last new copy of the topic %s has yet to get the positions of its groups. Check klamm mirror status.", quotable(r.Topic))
	case exists && (t.ID.String() != r.ReplacedID || mirrorstate.TopicOf(e.img, t.Name).Mirror != e.mirror):
		return violationf("The topic '%s' has another ID, or does not belong to mirror %s.", t.Name, e.mirror)
	case !exists && !mirrorstate.WasPromoted(e.img, e.mirror, r.Topic):
		return violationf("Mirror %s has no topic %s.", e.mirror, quotable(r.Topic))
	case len(text) > mirrorstate.MaxRecopyBytes:
		return violationf("The positions of the groups have %d bytes, but at most %d can be kept. Save some with klamm group save-offsets, and delete them.",
			len(text), mirrorstate.MaxRecopyBytes)
	}
	e.setRecopy(r.Topic, text, "new copy requested")
	return nil
}

func (e *mirrorEdit) endRecopy(r *mirrorstate.Recopy) {
	if r == nil {
		return
	}
	recorded, found := mirrorstate.FindRecopy(e.img, e.mirror, r.Topic)
	if !found || recorded.ReplacedID != r.ReplacedID {
		return
	}
	const why = "request for a new copy ended"
	e.setRecopy(r.Topic, nil, why)
	if mirrorstate.TopicOf(e.img, r.Topic).IsCopying() {
		e.set(e.resource(), mirrorstate.PromotedKey(r.Topic), nil, why)
	}
}

// setRecopy replaces all parts of a topic's mirrorstate.Recopy.
func (e *mirrorEdit) setRecopy(topic string, text []byte, why string) {
	part := 0
	for value := range slices.Chunk(text, record.MaxStringBytes) {
		e.set(e.resource(), mirrorstate.RecopyKey(topic, part), new(string(value)), why)
		part++
	}
	for ; e.configs(e.resource())[mirrorstate.RecopyKey(topic, part)] != ""; part++ {
		e.set(e.resource(), mirrorstate.RecopyKey(topic, part), nil, why)
	}
}

// copyGroupConfigs checks the configs as it would those of a client.
func (e *mirrorEdit) copyGroupConfigs(groups map[string]map[string]string, policies *configPolicy, env Env) error {
	d, _ := mirrorstate.Find(e.img, e.mirror)
	for _, group := range slices.Sorted(maps.Keys(groups)) {
		matches, err := mirrorstate.Matcher(d.Groups)
		if err != nil || len(group) > record.MaxStringBytes || !matches(group) {
			return violationf("The group %s does not match the pattern of mirror %s.", quotable(group), e.mirror)
		}
		res, before := metadata.Resource{Type: metadata.ResourceGroup, Name: group}, len(e.records)
		for _, key := range slices.Sorted(maps.Keys(groups[group])) {
			e.set(res, key, new(groups[group][key]), "config changed on the source")
		}
		if err := validateConfigs(e.img, res, e.records[before:], nil, policies, env); err != nil {
			return protocol.Errorf(protocol.ErrInvalidConfig, "The group %s cannot have the configs of its source: %s",
				quotable(group), *cmp.Or(messageOf(err), new(err.Error())))
		}
	}
	return nil
}
