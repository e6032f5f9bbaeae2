package policy

import (
	"iter"
	"strconv"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/cluster/policy/limits"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// This file judges topic configs, and the brokers' defaults for them.

// emptyList is the one word of a list without items. No limit can name it, because an empty
// cleanup.policy would otherwise pass them all and keep every record.
const emptyList = ""

// A positive value of smallSegmentKey takes the place of segmentKey.
const segmentKey, smallSegmentKey = "segment.bytes", "internal.segment.bytes"

// valueOf reads a valid value of a topic config.
func valueOf(name, text string) limits.Value {
	if name == segmentKey {
		name = smallSegmentKey // the text may be of either key, and this one has no minimum
	}
	key, _ := config.TopicKey(name)
	v, _ := key.Parse(text)
	switch key.Type {
	case config.Int, config.Short, config.Long:
		return limits.Value{Number: float64(v.Int)}
	case config.Double:
		return limits.Value{Number: v.Double}
	case config.List:
		if len(v.List) > 0 {
			return limits.Value{Words: v.List}
		}
		return limits.Value{Words: []string{emptyList}}
	}
	return limits.Value{Words: []string{key.Format(v)}}
}

// own returns a config that is set on a topic, unless the brokers ignore it as invalid.
func own(configs config.Lookup, key string) (string, bool) {
	if configs == nil {
		return "", false
	}
	if key == segmentKey {
		if text, isSet := configs(smallSegmentKey); isSet && valueOf(smallSegmentKey, text).Number > 0 {
			return text, true
		}
	}
	text, isSet := configs(key)
	return text, isSet && metadata.Resource{Type: metadata.ResourceTopic}.CheckConfig(key, text) == nil
}

// effective returns the values that a topic config has on the brokers.
func effective(configs config.Lookup, key string, inherited Inherited) []Value {
	if text, isSet := own(configs, key); isSet {
		return []Value{{Text: text}}
	}
	return inherited(key)
}

func assignment(key, text string) string { return key + "=" + text }

func beyond(topic string, l limits.Limit, text string) Violation {
	return Violation{topic, config.PolicyLimitsKey, assignment(l.Key, text), assignment(l.Key, l.Text)}
}

// Offending returns only those defaults that break their limits. New topics get the same verdicts with
// them as with all defaults, which a request thus parses once.
func (p *Policy) Offending(inherited Inherited) Inherited {
	offending := make(map[string][]Value)
	for _, l := range p.limits {
		for _, value := range inherited(l.Key) {
			if !l.Allows(valueOf(l.Key, value.Text)) {
				offending[l.Key] = append(offending[l.Key], value)
			}
		}
	}
	return func(key string) []Value { return offending[key] }
}

// LimitedConfigs returns the topic configs that have a limit.
func (p *Policy) LimitedConfigs() (keys []string) {
	for _, l := range p.limits {
		keys = append(keys, l.Key)
	}
	return keys
}

// JudgesConfigs reports whether a change of a default can be refused.
func (p *Policy) JudgesConfigs() bool { return len(p.limits) > 0 || p.isSet() }

// harm is a change of a config that moves away from a limit. It is refused if the limit applies to the topic.
type harm struct {
	limit        limits.Limit
	ofProtection bool
	change
}

// change is a config's value on one broker, before and after a request.
type change struct{ before, after Value }

func (c change) leaves(l limits.Limit) bool {
	return c.before.Text != c.after.Text && !l.AllowsChange(valueOf(l.Key, c.before.Text), valueOf(l.Key, c.after.Text))
}

// mayLeave is leaves for any value that an unknown file might have.
func (c change) mayLeave(l limits.Limit) bool {
	switch {
	case c.after.guessed:
		return !c.before.guessed
	case c.before.guessed:
		return !l.Allows(valueOf(l.Key, c.after.Text))
	}
	return c.leaves(l)
}

// harms returns the first harmful change for each limit, those of the protection first.
func (p *Policy) harms(changes func(key string) []change) (found []harm) {
	judge := func(all []limits.Limit, ofProtection bool) {
		for _, l := range all {
			for _, c := range changes(l.Key) {
				if (ofProtection && c.mayLeave(l)) || (!ofProtection && c.leaves(l)) {
					found = append(found, harm{l, ofProtection, c})
					break
				}
			}
		}
	}
	if p.isSet() {
		judge(safest, true)
	}
	judge(p.limits, false)
	return found
}

func (p *Policy) refuse(h harm, topic string) error {
	if !h.ofProtection {
		return beyond(topic, h.limit, h.after.Text).err()
	}
	for _, value := range []Value{h.before, h.after} {
		if value.guessed && p.invalidProtection == nil {
			return protocol.Errorf(protocol.ErrPolicyViolation, "Topic '%s' is protected, and its %s depends on the file of node %d, which has not reported its defaults. "+
				"Start that node with this release, or remove the topic from %s first.", topic, h.limit.Key, value.node, config.PolicyProtectedKey)
		}
	}
	return p.refusal(topic, "%s cannot change from %.100q to %.100q", h.limit.Key, h.before.Text, h.after.Text)
}

// CheckConfigs judges a change of the configs that are set on a topic.
func (p *Policy) CheckConfigs(topic string, before, after config.Lookup, inherited Inherited) error {
	harms := p.harms(func(key string) (changes []change) {
		_, wasSet := own(before, key)
		if _, isSet := own(after, key); !wasSet && !isSet {
			return nil
		}
		for _, from := range effective(before, key, inherited) {
			for _, to := range effective(after, key, inherited) {
				changes = append(changes, change{from, to})
			}
		}
		return changes
	})
	for _, h := range harms {
		if (h.ofProtection && p.Protects(topic)) || (!h.ofProtection && p.governs(topic)) {
			return p.refuse(h, topic)
		}
	}
	return p.checkReadable(topic)
}

// maxAffected ends the search for the topics that refuse a default, because the controller serves
// no other request meanwhile.
const maxAffected = 100

// CheckDefaults judges a change of the brokers' configs for each topic that inherits it. before and
// after list the same nodes. topics is read only if the change is harmful, and configOf returns
// a config that is set on one of them.
func (p *Policy) CheckDefaults(before, after Defaults, topics iter.Seq[*metadata.Topic], configOf func(topic, key string) (string, bool)) error {
	harms := p.harms(func(name string) (changes []change) {
		key, _ := config.TopicKey(name)
		for i := range before {
			if before[i].reads(name) {
				changes = append(changes, change{before[i].value(key), after[i].value(key)})
			}
		}
		return changes
	})
	if len(harms) == 0 {
		return nil
	}
	inherits := func(topic, key string) bool {
		_, isSet := own(func(key string) (string, bool) { return configOf(topic, key) }, key)
		return !isSet
	}
	// Few topics are protected, and few are exempt, so the likelier reason to pass is tested first.
	harmTo := func(topic string) *harm {
		for i := range harms {
			h := &harms[i]
			if (h.ofProtection && p.Protects(topic) && inherits(topic, h.limit.Key)) || (!h.ofProtection && inherits(topic, h.limit.Key) && p.governs(topic)) {
				return h
			}
		}
		return nil
	}
	var first error
	affected := 0
	for t := range topics {
		h := harmTo(t.Name)
		if h == nil {
			continue
		}
		if first == nil {
			first = p.refuse(*h, t.Name)
		}
		if affected++; affected == maxAffected {
			break
		}
	}
	if first == nil {
		return nil
	}
	count := strconv.Itoa(affected)
	if affected == maxAffected {
		count += " or more"
	}
	return protocol.Errorf(protocol.ErrPolicyViolation, "The new default is refused for %s topic(s) that inherit it. %s", count, *protocol.MessageOf(first))
}
