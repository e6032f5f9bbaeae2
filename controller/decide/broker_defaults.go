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

// nodeFiles returns each node that applies defaults to topics, with only its static layer.
func nodeFiles(img *metadata.Image, env Env) (nodes []policy.NodeDefaults) {
	for b := range img.Brokers() {
		file, reported := fileOf(b.Features, env)
		nodes = append(nodes, policy.NodeDefaults{Node: b.ID, Layers: config.Layers{Static: file}, FileUnknown: !reported})
	}
	nodes = append(nodes, policy.NodeDefaults{Node: env.NodeID, Layers: config.Layers{Static: env.Static}, IsController: true})
	for c := range img.Controllers() {
		// The registration of a removed controller remains.
		if c.ID != env.NodeID && (env.Voters == nil || slices.Contains(env.Voters(), c.ID)) {
			file, reported := fileOf(c.Features, env)
			nodes = append(nodes, policy.NodeDefaults{
				Node:         c.ID,
				Layers:       config.Layers{Static: file},
				IsController: true,
				FileUnknown:  !reported,
			})
		}
	}
	return nodes
}

// nodeDefaults adds the dynamic layers to the result of nodeFiles. configsOf returns the dynamic
// configs of a node, or those of all brokers for "".
func nodeDefaults(nodes []policy.NodeDefaults, configsOf func(node string) config.Lookup) (all policy.Defaults) {
	shared := configsOf("")
	for _, d := range nodes {
		// Without its own dynamic configs, the node stands for a new one that gets a copy of its file.
		d.Layers.BrokerDefault = shared
		all = append(all, d)
		d.Layers.Broker = configsOf(strconv.Itoa(int(d.Node)))
		all = append(all, d)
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
