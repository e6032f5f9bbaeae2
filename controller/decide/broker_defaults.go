package decide

import (
	"slices"
	"strconv"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/internal/cluster/policy"
	"github.com/klamm/klamm/internal/cluster/staticconfig"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// This file finds the defaults that topics and groups inherit. They are in the brokers' files, which
// a dedicated controller knows only from the registrations.

// fileOf returns a node's static configuration. If the node has not reported it, fileOf returns this
// controller's as a guess, and false.
func fileOf(features []record.FeatureRange, env Env) (config.Lookup, bool) {
	if settings, reported := staticconfig.Of(features); reported {
		return config.FromMap(settings), true
	}
	return env.Static, false
}

// validationLayers returns the defaults with which the configs of a topic or a group must be
// consistent. They are those of one broker, preferably a running one.
func validationLayers(img *metadata.Image, env Env) config.Layers {
	for _, id := range []protocol.NodeID{env.NodeID, clusterstate.FirstUnfenced(img)} {
		if b, isBroker := img.Broker(id); isBroker {
			file, _ := fileOf(b.Features, env)
			return img.Layers(id, file)
		}
	}
	return topicLayers(img, env, nil)
}

// nodeDefaults returns the defaults of each node that applies some to topics. configsOf returns the
// dynamic configs of a node, or those of all brokers for "".
func nodeDefaults(img *metadata.Image, env Env, configsOf func(node string) config.Lookup) (all policy.Defaults) {
	shared := configsOf("")
	add := func(d policy.NodeDefaults, file config.Lookup) {
		// Without its own dynamic configs, the node stands for a new one that gets a copy of its file.
		d.Layers = config.Layers{BrokerDefault: shared, Static: file}
		all = append(all, d)
		d.Layers.Broker = configsOf(strconv.Itoa(int(d.Node)))
		all = append(all, d)
	}
	for b := range img.Brokers() {
		file, reported := fileOf(b.Features, env)
		add(policy.NodeDefaults{Node: b.ID, FileUnknown: !reported}, file)
	}
	add(policy.NodeDefaults{Node: env.NodeID, IsController: true}, env.Static)
	for c := range img.Controllers() {
		// The registration of a removed controller remains.
		if c.ID != env.NodeID && (env.Voters == nil || slices.Contains(env.Voters(), c.ID)) {
			file, reported := fileOf(c.Features, env)
			add(policy.NodeDefaults{Node: c.ID, IsController: true, FileUnknown: !reported}, file)
		}
	}
	return all
}

// checkConflicts refuses the new configs of one broker, or of all, if they conflict with a broker's other configs.
func checkConflicts(img *metadata.Image, res metadata.Resource, configs map[string]string, env Env) error {
	for b := range img.Brokers() {
		file, _ := fileOf(b.Features, env)
		now := img.Layers(b.ID, file)
		next := now
		switch res.Name {
		case "":
			next.BrokerDefault = config.FromMap(configs)
		case strconv.Itoa(int(b.ID)):
			next.Broker = config.FromMap(configs)
		default:
			continue
		}
		if err := config.ValidateConflicts(now, next); err != nil {
			return protocol.Errorf(protocol.ErrInvalidConfig, "%v (if the file of broker %d makes this valid, send the request to a broker)", err, b.ID)
		}
	}
	return nil
}
