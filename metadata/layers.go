package metadata

import (
	"strconv"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/protocol"
)

// Layers returns the sources of a broker's configs, which also supply the defaults of its topics:
// its own dynamic configs, the cluster-wide ones, and its server.properties. The caller sets
// Layers.Topic.
func (img *Image) Layers(node protocol.NodeID, static config.Lookup) config.Layers {
	return config.Layers{
		Broker:        img.ConfigsOf(Resource{Type: ResourceBroker, Name: strconv.Itoa(int(node))}),
		BrokerDefault: img.ConfigsOf(Resource{Type: ResourceBroker}),
		Static:        static,
	}
}

// ConfigsOf returns the layer of a resource's dynamic configs.
func (img *Image) ConfigsOf(res Resource) config.Lookup {
	// Resolving a topic's configs asks each layer for about fifty keys, so the resource is found once.
	e, _ := img.configs.get(configEntry{resource: res})
	values := e.values
	return func(key string) (string, bool) { return configIn(values, key) }
}
