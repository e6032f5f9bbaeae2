package policy

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/cluster/policy/limits"
	"github.com/klamm/klamm/protocol"
)

// Policy is the compiled form of Settings. A rule that is not set is zero.
type Policy struct {
	Protection
	minReplicas, maxPartitions int
	names, exempt              *regexp.Regexp
	limits                     []limits.Limit
	invalidRules               error
}

// HasRules reports whether a new topic can be refused.
func (p *Policy) HasRules() bool {
	return p.minReplicas > 0 || p.maxPartitions > 0 || p.names != nil || len(p.limits) > 0 || p.invalidRules != nil
}

// Invalid returns an error if one of the settings cannot be read.
func (p *Policy) Invalid() error { return cmp.Or(p.invalidRules, p.invalidProtection) }

// MinReplicas returns the fewest replicas that a partition may have, or 0.
func (p *Policy) MinReplicas() int { return p.minReplicas }

// governs reports whether the four rules apply to a topic. They must not stop the coordinators.
func (p *Policy) governs(topic string) bool {
	return !protocol.IsInternalTopic(topic) && (p.exempt == nil || !p.exempt.MatchString(topic))
}

// Violation is a rule that a topic breaks, or would break.
type Violation struct {
	Topic string
	// Rule is the key that sets it.
	Rule string
	// Value is the topic's, and Limit the rule's. For a config, both begin with its name.
	Value, Limit string
}

// err returns the refusal of a change. It shortens the texts, which a response may repeat for each topic.
func (v Violation) err() error {
	format := "Topic '%[1]s' would have %.200[2]s, but the limit is %.200[3]s (%[4]s)."
	switch v.Rule {
	case config.PolicyMinReplicasKey:
		format = "Topic '%[1]s' needs at least %[3]s replicas, but would have %[2]s (%[4]s)."
	case config.PolicyMaxPartitionsKey:
		format = "Topic '%[1]s' may have at most %[3]s partitions, but would have %[2]s (%[4]s)."
	case config.PolicyNamesKey:
		format = "The topic name '%[2]s' does not match %.200[3]s (%[4]s)."
	}
	return protocol.Errorf(protocol.ErrPolicyViolation, format, v.Topic, v.Value, v.Limit, v.Rule)
}

// Topic is what the rules judge.
type Topic struct {
	Name string
	// Replicas is the replication factor of the partition that has the fewest.
	Partitions, Replicas int
	// Configs are those that are set on the topic.
	Configs config.Lookup
}

// Violations returns the rules that a topic breaks.
func (p *Policy) Violations(t Topic, inherited Inherited) []Violation {
	if found := p.violations(t, inherited); len(found) > 0 && p.governs(t.Name) {
		return found
	}
	return nil
}

// ViolationsOfDefaults returns the rules that a topic with a valid name breaks if it has only defaults.
func (p *Policy) ViolationsOfDefaults(partitions, replicas int, inherited Inherited) []Violation {
	found := p.violations(Topic{Partitions: partitions, Replicas: replicas}, inherited)
	return slices.DeleteFunc(found, func(v Violation) bool { return v.Rule == config.PolicyNamesKey })
}

func (p *Policy) violations(t Topic, inherited Inherited) (found []Violation) {
	if p.names != nil && !p.names.MatchString(t.Name) {
		found = append(found, Violation{t.Name, config.PolicyNamesKey, t.Name, patternText(p.names)})
	}
	if t.Replicas < p.minReplicas {
		found = append(found, p.fewReplicas(t.Name, t.Replicas))
	}
	if p.maxPartitions > 0 && t.Partitions > p.maxPartitions {
		found = append(found, p.manyPartitions(t.Name, t.Partitions))
	}
	for _, l := range p.limits {
		for _, value := range effective(t.Configs, l.Key, inherited) {
			if !l.Allows(valueOf(l.Key, value.Text)) {
				found = append(found, beyond(t.Name, l, value.Text))
			}
		}
	}
	return found
}

// patternText undoes what grammar.WholeName has added.
func patternText(whole *regexp.Regexp) string {
	text := whole.String()
	return text[len("^(?s:") : len(text)-len(")$")]
}

func (p *Policy) fewReplicas(topic string, replicas int) Violation {
	return Violation{topic, config.PolicyMinReplicasKey, strconv.Itoa(replicas), strconv.Itoa(p.minReplicas)}
}

func (p *Policy) manyPartitions(topic string, partitions int) Violation {
	return Violation{topic, config.PolicyMaxPartitionsKey, strconv.Itoa(partitions), strconv.Itoa(p.maxPartitions)}
}

// CheckCreation judges a new topic.
func (p *Policy) CheckCreation(t Topic, inherited Inherited) error {
	if found := p.Violations(t, inherited); len(found) > 0 {
		return found[0].err()
	}
	return p.checkReadable(t.Name)
}

// CheckGrowth judges a higher number of partitions.
func (p *Policy) CheckGrowth(topic string, partitions int) error {
	if p.maxPartitions > 0 && partitions > p.maxPartitions && p.governs(topic) {
		return p.manyPartitions(topic, partitions).err()
	}
	return cmp.Or(p.checkState(topic, "Adding partitions to"), p.checkReadable(topic))
}

// CheckReplicas judges a change of one partition's replication factor.
func (p *Policy) CheckReplicas(topic string, before, after int) error {
	switch {
	case after >= before:
		return nil
	case p.Protects(topic):
		return p.refusal(topic, "its replication factor cannot drop from %d to %d", before, after)
	case after < p.minReplicas && p.governs(topic):
		return p.fewReplicas(topic, after).err()
	}
	return p.checkReadable(topic)
}

func (p *Policy) checkReadable(topic string) error {
	if p.invalidRules != nil && p.governs(topic) {
		return p.invalidRules
	}
	return nil
}
