package decide

import (
	"slices"
	"strconv"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/cluster/policy"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

const tieredKey = "remote.storage.enable"

// tiering checks the topic and broker configs of one request against the rules of tiered storage.
type tiering struct {
	img *metadata.Image
	env Env
	// defaults are the validationLayers.
	defaults config.Layers
	// accepted holds the new configs of the request's earlier resources, so that two changes that
	// are valid alone cannot make a tiered topic compacted.
	accepted map[metadata.Resource]map[string]string
	// obstacle caches remoteObstacle, which reads all topics.
	obstacle *string
	// files caches nodeFiles, which decodes all registrations.
	files []policy.NodeDefaults
}

func newTiering(img *metadata.Image, env Env) *tiering {
	return &tiering{img: img, env: env, defaults: validationLayers(img, env), accepted: make(map[metadata.Resource]map[string]string)}
}

func (t *tiering) nodes() []policy.NodeDefaults {
	if t.files == nil {
		t.files = nodeFiles(t.img, t.env)
	}
	return t.files
}

func enablesTiering(value string) bool {
	key, _ := config.TopicKey(tieredKey)
	return key.Normalize(value) == "true"
}

func (t *tiering) configsOf(kind int8, name string) config.Lookup {
	res := metadata.Resource{Type: kind, Name: name}
	if configs, ok := t.accepted[res]; ok {
		return config.FromMap(configs)
	}
	return t.img.ConfigsOf(res)
}

// validateTopic checks all configs that a topic would have.
func (t *tiering) validateTopic(name string, configs map[string]string) error {
	from := config.Tiering{Available: RemoteAvailable(t.img), WasEnabled: t.img.IsTiered(name)}
	if err := config.ValidateTopicChange(configs, t.defaults, from); err != nil || !enablesTiering(configs[tieredKey]) {
		return err
	}
	if protocol.IsInternalTopic(name) {
		return protocol.Errorf(protocol.ErrInvalidConfig, "The internal topic %s cannot use tiered storage.", name)
	}
	if id, err := t.checkPolicy(config.FromMap(configs)); err != nil {
		return protocol.Errorf(protocol.ErrInvalidConfig, "%s The default on broker %d is compact; set cleanup.policy on the topic.", err, id)
	}
	if why := t.whyInactive(); why != "" {
		return protocol.Errorf(protocol.ErrInvalidConfig, "Tiered storage cannot be enabled. %s", why)
	}
	return nil
}

// whyInactive returns "" if klamm.remote.version is finalized or can be.
func (t *tiering) whyInactive() string {
	if remoteActive(t.img) {
		return ""
	}
	if t.obstacle == nil {
		t.obstacle = new(remoteObstacle(t.img, t.env))
	}
	return *t.obstacle
}

// checkPolicy finds a broker on which a topic would be compacted. A broker whose file is unknown
// never compacts a tiered topic.
func (t *tiering) checkPolicy(topic config.Lookup) (protocol.NodeID, error) {
	layers := config.Layers{Topic: topic, BrokerDefault: t.configsOf(metadata.ResourceBroker, "")}
	for _, d := range t.nodes() {
		if d.IsController {
			continue
		}
		layers.Static = d.Layers.Static
		layers.Broker = t.configsOf(metadata.ResourceBroker, strconv.Itoa(int(d.Node)))
		if err := config.ValidateTieredPolicy(layers); err != nil {
			return d.Node, err
		}
	}
	return protocol.NoNode, nil
}

// accept records the new configs of a resource that is otherwise valid. Unlike Kafka, it refuses a
// broker default that would make a tiered topic compacted.
func (t *tiering) accept(res metadata.Resource, configs map[string]string) error {
	const policyKey = "log.cleanup.policy"
	t.accepted[res] = configs
	before, wasSet := t.img.Config(res, policyKey)
	if after, set := configs[policyKey]; res.Type != metadata.ResourceBroker || (set == wasSet && after == before) {
		return nil
	}
	_, err := t.checkPolicy(nil)
	if err == nil {
		return nil
	}
	var inheriting []string
	for topic := range t.img.Topics() {
		lookup := t.configsOf(metadata.ResourceTopic, topic.Name)
		tiered, _ := lookup(tieredKey)
		if _, own := lookup("cleanup.policy"); !own && enablesTiering(tiered) {
			inheriting = append(inheriting, topic.Name)
		}
	}
	if len(inheriting) == 0 {
		return nil
	}
	delete(t.accepted, res)
	return protocol.Errorf(protocol.ErrInvalidConfig, "%s First set cleanup.policy on the tiered topics that inherit %s: %s.", err, policyKey, grammar.Some(inheriting))
}

func tiersOrRestoresTopic(rec record.Record) bool {
	c, ok := rec.(*record.Config)
	if !ok || c.ResourceType != metadata.ResourceTopic || c.Value == nil {
		return false
	}
	return c.Name == metadata.OriginConfig || (c.Name == tieredKey && enablesTiering(*c.Value))
}

// activate puts the feature's record before records that tier or restore the cluster's first topic.
func (t *tiering) activate(records []record.Record) []record.Record {
	if remoteActive(t.img) || !slices.ContainsFunc(records, tiersOrRestoresTopic) {
		return records
	}
	return slices.Insert(records, 0, activateRemote(t.env))
}
