package decide

import (
	"slices"
	"strings"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/internal/cluster/ownfeature"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// This file decides klamm.cluster.version, and the cluster-wide configs that need it. An earlier
// release would store those configs and ignore them.

var allBrokers = metadata.Resource{Type: metadata.ResourceBroker}

// isClusterKey reports whether a broker config has one of the prefixes that are reserved for the whole cluster.
func isClusterKey(name string) bool {
	return strings.HasPrefix(name, config.BalancerPrefix) || strings.HasPrefix(name, config.PolicyPrefix)
}

func setsClusterFeature(rec record.Record) bool {
	c, ok := rec.(*record.Config)
	return ok && isClusterDefault(c) && c.Value != nil && ownfeature.NeedsCluster(c.Name, *c.Value)
}

// isClusterDefault reports whether a config is the default of all brokers.
func isClusterDefault(c *record.Config) bool {
	return c.ResourceType == metadata.ResourceBroker && c.ResourceName == ""
}

// checkClusterKey checks that such a config exists, and that all nodes support it.
func checkClusterKey(img *metadata.Image, c *record.Config, env Env) error {
	if c.ResourceType != metadata.ResourceBroker || c.Value == nil || !isClusterKey(c.Name) {
		return nil
	}
	if _, known := config.DynamicKey(c.Name); !known {
		return protocol.Errorf(protocol.ErrInvalidConfig, "Unknown config %s; docs/reference/configs.md lists the keys.", quotable(c.Name))
	}
	if !setsClusterFeature(c) || ownfeature.Cluster.IsFinalized(img) {
		return nil
	}
	if why := lackingNodes(img, ownfeature.Cluster, env); why != "" {
		return protocol.Errorf(protocol.ErrInvalidConfig, "%s cannot be set. %s", c.Name, why)
	}
	return nil
}

// activateCluster puts the feature's record before the first config that needs it.
func activateCluster(img *metadata.Image, records []record.Record) []record.Record {
	if ownfeature.Cluster.IsFinalized(img) || !slices.ContainsFunc(records, setsClusterFeature) {
		return records
	}
	return slices.Insert(records, 0, record.Record(&record.FeatureLevel{Name: ownfeature.Cluster.Name, Level: 1}))
}

// updateClusterFeature returns the record for a supported level, or why it is refused.
func updateClusterFeature(img *metadata.Image, current, level int16, env Env) (_ record.Record, refusal string) {
	var keys []string
	for name, value := range img.Configs(allBrokers) {
		if ownfeature.NeedsCluster(name, value) {
			keys = append(keys, name)
		}
	}
	switch {
	case level == current:
		return nil, ""
	case level > 0:
		refusal = lackingNodes(img, ownfeature.Cluster, env)
	case len(keys) > 0:
		refusal = "These configs need it: " + grammar.Some(keys) + ". Remove them with klamm config unset brokers."
	case slices.ContainsFunc(balancerstate.Entries(img), func(e balancerstate.Entry) bool { return e.State != nil }):
		refusal = "The balancer is still moving replicas. Wait for them, or cancel them with klamm partition reassign cancel."
	}
	return &record.FeatureLevel{Name: ownfeature.Cluster.Name, Level: level}, refusal
}

// dropMoves adds the removal of the balancer's records to records that lower the feature, because
// Kafka and earlier releases do not know their resource type.
func dropMoves(img *metadata.Image, records []record.Record) []record.Record {
	lowers := slices.ContainsFunc(records, func(rec record.Record) bool {
		f, ok := rec.(*record.FeatureLevel)
		return ok && f.Name == ownfeature.Cluster.Name && f.Level == 0
	})
	if !lowers {
		return records
	}
	for _, e := range balancerstate.Entries(img) {
		records = append(records, moveRecord(e.Topic, e.Partition, nil))
	}
	return records
}
