package decide

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/internal/cluster/ownfeature"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// This file decides a mirrorstate.Change, and klamm.mirror.version.

func invalidf(format string, args ...any) error {
	return protocol.Errorf(protocol.ErrInvalidRequest, format, args...)
}

func violationf(format string, args ...any) error {
	return protocol.Errorf(protocol.ErrPolicyViolation, format, args...)
}

func unknownMirror(name string) error {
	return protocol.Errorf(protocol.ErrResourceNotFound, "Mirror %s does not exist.", quotable(name))
}

func ofMirror(name, what string) string { return "mirror " + name + ": " + what }

// updateMirrorFeature returns the record for a supported level, or why it is refused.
func updateMirrorFeature(img *metadata.Image, current, level int16, env Env) (_ record.Record, refusal string) {
	var names []string
	for _, d := range mirrorstate.All(img) {
		names = append(names, d.Name)
	}
	switch {
	case level == current:
		return nil, ""
	case level > 0:
		refusal = lackingNodes(img, ownfeature.Mirror, env)
	case len(names) > 0:
		refusal = "These mirrors exist: " + grammar.Some(names) + ". Promote or delete their topics, and run klamm mirror delete."
	}
	return &record.FeatureLevel{Name: mirrorstate.Feature, Level: level}, refusal
}

// changeMirror decides the Change in a request's resource.
func changeMirror(
	img *metadata.Image,
	req *kmsg.IncrementalAlterConfigsRequest,
	r *kmsg.IncrementalAlterConfigsRequestResource,
	policies *configPolicy,
	env Env,
) ([]record.Record, error) {
	c, err := mirrorstate.DecodeChange(wire.Mirror.Value(&r.UnknownTags))
	switch {
	case err != nil:
		return nil, invalidf("The change of the mirror is invalid: %.200s.", err)
	case len(req.Resources) > 1 || int8(r.ResourceType) != metadata.ResourceTopic || r.ResourceName != c.Mirror || len(r.Configs) > 0:
		return nil, invalidf("The change of a mirror must be the only resource, with the type of a topic, the mirror's name and no configs.")
	}
	e := &mirrorEdit{img: img, mirror: c.Mirror, pending: make(map[metadata.Resource]map[string]string)}
	if c.Delete {
		err = e.delete(c)
		return e.records, err
	}
	err = cmp.Or(e.define(c, env), e.recordProblems(c.Problems), e.beginRecopy(c.BeginRecopy),
		e.copyGroupConfigs(c.GroupConfigs, policies, env))
	e.endRecopy(c.EndRecopy)
	for i := 0; err == nil && i < len(c.TopicChanges); i++ {
		err = e.changeTopic(c.TopicChanges[i], policies)
	}
	return e.records, err
}

// mirrorEdit collects the records of a Change.
type mirrorEdit struct {
	img     *metadata.Image
	mirror  string
	records []record.Record
	// pending holds the configs of the resources that the change has read, with the records applied.
	pending map[metadata.Resource]map[string]string
}

func (e *mirrorEdit) configs(res metadata.Resource) map[string]string {
	if e.pending[res] == nil {
		e.pending[res] = maps.Collect(e.img.Configs(res))
	}
	return e.pending[res]
}

// set changes a config, unless it has that value. Nil removes it.
func (e *mirrorEdit) set(res metadata.Resource, key string, value *string, why string) {
	configs := e.configs(res)
	current, isSet := configs[key]
	e.records = append(e.records, because(appendConfig(nil, res, key, current, isSet, value), ofMirror(e.mirror, why))...)
	if value == nil {
		delete(configs, key)
	} else {
		configs[key] = *value
	}
}

func (e *mirrorEdit) resource() metadata.Resource { return mirrorstate.Resource(e.mirror) }

// define creates or alters the mirror.
func (e *mirrorEdit) define(c mirrorstate.Change, env Env) error {
	d, exists := mirrorstate.Find(e.img, e.mirror)
	switch {
	case c.Create == nil && !exists:
		return unknownMirror(e.mirror)
	case c.Action() == "":
		return nil
	case c.Create == nil:
	case c.Create.Name != e.mirror || altersDefinition(c):
		return invalidf("The change that creates a mirror must have its name, and cannot also alter it.")
	case exists && !haveSameSettings(d, *c.Create):
		return violationf("Mirror %s already exists with other settings. Run klamm mirror alter, or choose another name.", e.mirror)
	case !exists:
		d = *c.Create
	}
	if c.Topics != nil {
		former := ""
		if c.KeepsWatching {
			former = d.WatchedTopics()
		}
		d.Topics, d.FormerTopics, d.AllNames = *c.Topics, former, d.AllNames || c.AllNames
	}
	if c.Overrides != nil {
		d.Overrides = *c.Overrides
	}
	if c.Groups != nil {
		d.Groups = *c.Groups
	}
	if c.Paused != nil {
		d.Paused = *c.Paused
	}
	if err := d.Validate(); err != nil {
		return invalidf("The mirror is invalid: %.500s.", err)
	}
	text := string(mirrorstate.Encode(d))
	if len(text) > record.MaxStringBytes {
		return errValueTooLong
	}
	if !exists {
		if err := e.admit(d, env); err != nil {
			return err
		}
	}
	e.set(e.resource(), mirrorstate.DefinitionKey, &text, c.Action())
	return nil
}

func altersDefinition(c mirrorstate.Change) bool {
	return c.Topics != nil || c.Groups != nil || c.Paused != nil || c.Overrides != nil
}

// haveSameSettings compares what the operator has chosen, so that a command of any release can repeat a creation.
func haveSameSettings(a, b mirrorstate.Definition) bool {
	return a.ClusterID == b.ClusterID && a.Topics == b.Topics && a.Groups == b.Groups &&
		a.Paused == b.Paused && maps.Equal(a.Overrides, b.Overrides)
}

// admit checks that the cluster can have a new mirror, and finalizes the feature for the first.
func (e *mirrorEdit) admit(d mirrorstate.Definition, env Env) error {
	switch {
	case d.ClusterID == env.ClusterID:
		return violationf("The source of mirror %s is this cluster, %s. Check its bootstrap.servers.", d.Name, d.ClusterID)
	case len(mirrorstate.All(e.img)) >= mirrorstate.MaxMirrors:
		return violationf("A cluster can have at most %d mirrors. Delete one first.", mirrorstate.MaxMirrors)
	case mirrorstate.IsActive(e.img):
		return nil
	}
	rec, why := updateMirrorFeature(e.img, 0, 1, env)
	if why != "" {
		return violationf("Mirror %s cannot be created. %s", d.Name, why)
	}
	e.records = append(e.records, because([]record.Record{rec}, ofMirror(d.Name, "created"))...)
	return nil
}

// delete removes all records of the mirror, because Kafka and earlier releases would take them for invalid configs.
func (e *mirrorEdit) delete(c mirrorstate.Change) error {
	if c.Create != nil || altersDefinition(c) || len(c.TopicChanges) > 0 {
		return invalidf("The change that deletes a mirror cannot also alter it.")
	}
	var readOnly []string
	for t, state := range mirrorstate.Topics(e.img) {
		res := metadata.Resource{Type: metadata.ResourceTopic, Name: t.Name}
		switch {
		case state.Mirror != e.mirror:
		case state.State.IsReadOnly():
			readOnly = append(readOnly, t.Name)
		default:
			for key := range e.img.Configs(res) {
				if mirrorstate.IsTopicKey(key) {
					e.set(res, key, nil, c.Action())
				}
			}
		}
	}
	if len(readOnly) > 0 {
		return violationf("These topics of mirror %s are not promoted: %s. Run klamm mirror promote or failover, or pause the mirror and delete them.", e.mirror, grammar.Some(readOnly))
	}
	for key := range e.img.Configs(e.resource()) {
		e.set(e.resource(), key, nil, c.Action())
	}
	return nil
}

func (e *mirrorEdit) changeTopic(c mirrorstate.TopicChange, policies *configPolicy) error {
	id, err := protocol.ParseUUID(c.ID)
	if err != nil {
		return invalidf("%.100q is not a topic ID.", c.ID)
	}
	t, ok := e.img.TopicByID(id)
	if !ok {
		return nil
	}
	res := metadata.Resource{Type: metadata.ResourceTopic, Name: t.Name}
	state, err := mirrorstate.Decode[mirrorstate.Topic]([]byte(e.configs(res)[mirrorstate.TopicKey]))
	if err != nil || state.Mirror != e.mirror {
		return invalidf("The topic '%s' does not belong to mirror %s.", t.Name, e.mirror)
	}
	if err := e.copyConfigs(res, state.State, c.Configs, policies); err != nil {
		return err
	}
	for _, n := range c.Notes {
		if err := e.note(t, state.State, n); err != nil {
			return err
		}
	}
	next, err := e.step(t, state.State, c.State)
	if err != nil {
		return err
	}
	why := "first copy ended"
	if c.SourceDeleted != nil {
		state.SourceDeleted, why = *c.SourceDeleted, "topic found on the source"
		if state.SourceDeleted {
			why = "topic deleted on the source"
		}
	}
	if next != state.State || c.FailingOver || c.Promoting {
		why = "topic " + string(next)
	}
	state.FailingOver = next == mirrorstate.Paused && (state.FailingOver || c.FailingOver)
	beginsPromotion := c.Promoting && next == mirrorstate.Paused
	endsPromotion := next == mirrorstate.Mirroring || state.FailingOver
	state.Promoting = (state.Promoting || beginsPromotion) && !endsPromotion
	if state.Promoting && next == mirrorstate.Promoted && next != state.State {
		e.set(e.resource(), mirrorstate.PromotedKey(t.Name), new(strconv.Quote(c.ID)), why)
	}
	state.State, state.CaughtUp = next, state.CaughtUp || c.CaughtUp
	state.SourceDeleted = state.SourceDeleted && state.IsCopying()
	e.set(res, mirrorstate.TopicKey, new(string(mirrorstate.Encode(state))), why)
	return nil
}

// step returns the state of a topic after a request for the state to.
func (e *mirrorEdit) step(t *metadata.Topic, from, to mirrorstate.State) (mirrorstate.State, error) {
	res := metadata.Resource{Type: metadata.ResourceTopic, Name: t.Name}
	switch {
	case to == "", to == from, from == mirrorstate.Promoted && to == mirrorstate.Closing:
		return from, nil
	case from == mirrorstate.Mirroring && to == mirrorstate.Paused, from == mirrorstate.Closing && to == mirrorstate.Promoted:
	case from == mirrorstate.Paused && to == mirrorstate.Mirroring:
		// The logs grow again, so the next promotion must not find these offsets.
		for p := range int32(t.NumPartitions()) {
			e.set(res, mirrorstate.End.Key(p), nil, "topic "+string(to))
			e.set(res, mirrorstate.StableEnd.Key(p), nil, "topic "+string(to))
		}
	case from == mirrorstate.Paused && to == mirrorstate.Closing:
		for p := range int32(t.NumPartitions()) {
			if e.configs(res)[mirrorstate.End.Key(p)] == "" {
				return from, violationf("The topic '%s' cannot close, because the end offset of partition %d is not recorded.", t.Name, p)
			}
		}
	default:
		return from, violationf("The topic '%s' is %s, and cannot become %.20s.", t.Name, from, to)
	}
	return to, nil
}

func (e *mirrorEdit) note(t *metadata.Topic, state mirrorstate.State, n mirrorstate.NoteChange) error {
	res, key := metadata.Resource{Type: metadata.ResourceTopic, Name: t.Name}, n.Note.Key(n.Partition)
	current := e.configs(res)[key]
	_, exists := t.Partition(n.Partition)
	_, notOffset := strconv.ParseUint(n.Text, 10, 63)
	switch {
	case !slices.Contains([]mirrorstate.Note{mirrorstate.Stopped, mirrorstate.Unverified, mirrorstate.Skipped, mirrorstate.End}, n.Note):
		return invalidf("%.20q is not a kind of note.", n.Note)
	case !exists:
		return invalidf("The topic '%s' has no partition %d.", t.Name, n.Partition)
	case len(n.Text) > mirrorstate.MaxNoteBytes:
		return invalidf("A note has %d bytes, but at most %d are allowed.", len(n.Text), mirrorstate.MaxNoteBytes)
	case n.Text == current:
		return nil
	case n.Note == mirrorstate.Stopped && n.Text == "":
		return violationf("%s-%d can never continue. Fail over to keep its records, or run klamm mirror recopy.", t.Name, n.Partition)
	case n.Note == mirrorstate.End && state != mirrorstate.Paused:
		return violationf("The topic '%s' is %s, but its end offsets can change only while it is %s.", t.Name, state, mirrorstate.Paused)
	case n.Text == "":
		e.set(res, key, nil, "note removed")
		return nil
	case n.Note == mirrorstate.End && notOffset != nil:
		return invalidf("%.30q is not an offset.", n.Text)
	}
	e.set(res, key, &n.Text, "note added")
	if n.Note == mirrorstate.End && n.StableEnd != nil {
		e.set(res, mirrorstate.StableEnd.Key(n.Partition), new(strconv.FormatInt(*n.StableEnd, 10)), "note added")
	}
	return nil
}

// copyConfigs sets the source's configs. It ignores those that arrive after a pause, because they could undo a correction.
func (e *mirrorEdit) copyConfigs(res metadata.Resource, state mirrorstate.State, configs map[string]string, policies *configPolicy) error {
	before := len(e.records)
	d, _ := mirrorstate.Find(e.img, e.mirror)
	for _, key := range slices.Sorted(maps.Keys(configs)) {
		switch value := configs[key]; {
		case !slices.Contains(mirrorstate.CopiedConfigs(), key):
			return protocol.Errorf(protocol.ErrInvalidConfig, "A mirror does not copy %s.", quotable(key))
		case len(value) > record.MaxStringBytes:
			return errValueTooLong
		case state == mirrorstate.Mirroring && !d.Paused:
			e.set(res, key, &value, "config changed on the source")
		}
	}
	if len(e.records) == before {
		return nil
	}
	visible := maps.Clone(e.configs(res))
	maps.DeleteFunc(visible, func(key, _ string) bool { return ownfeature.IsState(res, key) })
	if err := policies.tiers.validateTopic(res.Name, visible); err != nil {
		return protocol.Errorf(protocol.ErrInvalidConfig, "The topic '%s' cannot have the configs of its source: %s", res.Name, *cmp.Or(messageOf(err), new(err.Error())))
	}
	return policies.checkTopic(res, visible)
}
