package decide

import (
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/cluster/policy"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// This file gives the rules of package policy what they need from the image. A request is judged by
// the policy from before it.

func policyOf(img *metadata.Image, env Env) *policy.Policy {
	return policy.New(policy.SettingsOf(img, env.Static))
}

func protectionOf(img *metadata.Image) policy.Protection {
	return policy.NewProtection(policy.SettingsOf(img, nil))
}

// configPolicy judges the topic configs and broker defaults of one request.
type configPolicy struct {
	*policy.Policy
	// tiers has the configs of the request's accepted resources. Each resource is judged after the
	// earlier ones, because removing an override and lowering its default may each be valid alone.
	tiers *tiering
	// defaults caches inherited until a broker's configs change.
	defaults map[string][]policy.Value
	// offending caches the defaults that new topics must override.
	offending policy.Inherited
}

func newConfigPolicy(tiers *tiering) *configPolicy {
	return &configPolicy{Policy: policyOf(tiers.img, tiers.env), tiers: tiers, defaults: make(map[string][]policy.Value)}
}

func (p *configPolicy) layers(configsOf func(node string) config.Lookup) policy.Defaults {
	return nodeDefaults(p.tiers.nodes(), configsOf)
}

func (p *configPolicy) brokerConfigs(name string) config.Lookup {
	return p.tiers.configsOf(metadata.ResourceBroker, name)
}

func (p *configPolicy) inherited(key string) []policy.Value {
	if p.defaults[key] == nil {
		p.defaults[key] = p.layers(p.brokerConfigs).Inherited(key)
	}
	return p.defaults[key]
}

// checkCreation judges a topic that is otherwise valid.
func (p *configPolicy) checkCreation(name string, replicas [][]protocol.NodeID, settings []setting) error {
	if !p.HasRules() {
		return nil
	}
	if p.offending == nil {
		p.offending = p.Offending(p.inherited)
	}
	configs := func(key string) (string, bool) {
		for _, s := range settings {
			if s.name == key {
				return s.value, true
			}
		}
		return "", false
	}
	return p.CheckCreation(policy.Topic{Name: name, Partitions: len(replicas), Replicas: len(replicas[0]), Configs: configs}, p.offending)
}

// checkTopic judges the new configs of a topic.
func (p *configPolicy) checkTopic(res metadata.Resource, configs map[string]string) error {
	before, after := p.tiers.img.ConfigsOf(res), config.FromMap(configs)
	if err := policy.CheckInternalConfigs(res.Name, p.tiers.defaults, before, after); err != nil {
		return err
	}
	return p.CheckConfigs(res.Name, before, after, p.inherited)
}

// accept is tiering.accept for a topic or a broker, followed by the policy.
func (p *configPolicy) accept(res metadata.Resource, configs map[string]string) error {
	if err := p.tiers.accept(res, configs); err != nil {
		return err
	}
	var err error
	if res.Type == metadata.ResourceTopic {
		err = p.checkTopic(res, configs)
	} else {
		err = p.checkBroker(res)
	}
	if err != nil {
		delete(p.tiers.accepted, res)
	}
	return err
}

// checkBroker judges the configs of one broker or of all, which tiers has just accepted.
func (p *configPolicy) checkBroker(res metadata.Resource) error {
	if !p.JudgesConfigs() {
		return nil
	}
	clear(p.defaults)
	before := p.layers(func(name string) config.Lookup {
		if name == res.Name {
			return p.tiers.img.ConfigsOf(res)
		}
		return p.brokerConfigs(name)
	})
	return p.CheckDefaults(before, p.layers(p.brokerConfigs), p.tiers.img.Topics(), p.topicConfig)
}

// topicConfig is tiering.configsOf without an allocation for each topic.
func (p *configPolicy) topicConfig(topic, key string) (string, bool) {
	res := metadata.Resource{Type: metadata.ResourceTopic, Name: topic}
	if configs, accepted := p.tiers.accepted[res]; accepted {
		value, isSet := configs[key]
		return value, isSet
	}
	return p.tiers.img.Config(res, key)
}

// replicationFactor returns the lower one of a partition's factors before and after its
// reassignment, so that an unfinished increase can be withdrawn.
func replicationFactor(p *metadata.Partition) int {
	return len(p.Replicas) - max(len(p.AddingReplicas), len(p.RemovingReplicas))
}
