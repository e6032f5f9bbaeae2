package restore

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/metadata"
)

// sourceDefault returns the value that the source's topics inherited. If an earlier release would have
// kept more records by a config that is ignored now, it returns that value.
func (p *Plan) sourceDefault(key *config.Key) config.Setting {
	layers := config.Layers{BrokerDefault: p.image.ConfigsOf(metadata.Resource{Type: metadata.ResourceBroker}), Static: config.FromMap(p.point.FileDefaults)}
	return key.ResolveLongest(layers)
}

// keepDefaults gives the new topics the source's defaults as configs where this cluster's differ. It
// names the differences that remain.
func (p *Plan) keepDefaults(ctx context.Context) error {
	notes := make(map[string][]string) // the topics of each
	var changed []*Topic
	for _, t := range p.topicsIn(absent) {
		for _, key := range config.TopicKeys() {
			_, own := t.Configs[key.Name]
			now, known := t.effective[key.Name]
			switch former := p.sourceDefault(key); {
			case own || !known || former.Null || key.NoEffect || sameValue(key, now, former.Value):
			case former.Source == config.FromDefault && p.point.FileDefaults == nil:
				note := fmt.Sprintf("this cluster's default %s=%s applies, but the source's was %s unless its server.properties had another; --topic-config sets it", key.Name, now, former.Value)
				notes[note] = append(notes[note], t.Name)
			default:
				if t.KeptDefaults == nil {
					t.KeptDefaults, changed = make(map[string]string), append(changed, t)
				}
				t.KeptDefaults[key.Name] = former.Value
			}
		}
		maps.Copy(t.Configs, t.KeptDefaults)
	}
	if err := p.createTopics(ctx, changed, metadata.RestoreLoading, true); err != nil {
		return fmt.Errorf("%w; the topic keeps those of the source's defaults that differ from this cluster's, and --topic-config overrides them", err)
	}
	for _, t := range changed {
		for name, value := range t.KeptDefaults {
			note := fmt.Sprintf("the source's default %s=%s becomes a topic config, because this cluster's default differs", name, value)
			notes[note] = append(notes[note], t.Name)
		}
	}
	for _, note := range slices.Sorted(maps.Keys(notes)) {
		p.warnf("%s: %s", grammar.Some(notes[note]), note)
	}
	return nil
}

// effectiveValue corrects a config in a response to CreateTopics, because a dedicated controller
// responds with the defaults in its own file.
func (p *Plan) effectiveValue(c kmsg.CreateTopicsResponseTopicConfig) string {
	source := kmsg.ConfigSource(c.Source)
	key, known := config.TopicKey(c.Name)
	if known && p.options.Node != nil && (source == kmsg.ConfigSourceDefaultConfig || source == kmsg.ConfigSourceStaticBrokerConfig) {
		set := key.Resolve(config.Layers{Static: config.FromMap(p.options.Node.Static)})
		// A value that only the controller's file has must not pass for the source's default.
		if set.Source == config.FromFile || sameValue(key, *c.Value, p.sourceDefault(key).Value) {
			return set.Value
		}
	}
	return *c.Value
}

// sameValue compares two texts as values of a key, because a value has several spellings.
func sameValue(key *config.Key, a, b string) bool {
	x, errA := key.Parse(a)
	y, errB := key.Parse(b)
	return a == b || (errA == nil && errB == nil && reflect.DeepEqual(x, y))
}
