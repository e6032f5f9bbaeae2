package node

import (
	"slices"
	"strconv"

	"github.com/klamm/klamm/config"
	cluster "github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// configs resolves this broker's configs as an image has them: what records set
// for it, what they set for all brokers, server.properties, Kafka's defaults.
type configs struct {
	node      protocol.NodeID
	static    config.Lookup
	listeners []string
}

// dynamic returns what can change at run time and is no default of topics.
func (c configs) dynamic(img *cluster.Image) config.Dynamic {
	names := slices.Clone(c.listeners)
	current, _ := c.brokerListeners(img) // an invalid list adds no listener
	for _, l := range current {
		names = append(names, l.Name)
	}
	return config.ResolveDynamic(img.Layers(c.node, c.static), names)
}

// brokerListeners returns the broker listeners that should be open.
func (c configs) brokerListeners(img *cluster.Image) ([]config.Listener, error) {
	return config.BrokerListeners(img.Layers(c.node, c.static))
}

// concern tells whether configs of this broker, or of all brokers, are among the
// changes.
func (c configs) concern(delta *cluster.Delta) bool {
	for res := range delta.ChangedConfigs() {
		if res.Type == cluster.ResourceBroker && (res.Name == "" || res.Name == strconv.Itoa(int(c.node))) {
			return true
		}
	}
	return false
}

// applyConfigs hands changed configs of this broker to those who go by them. What
// they mean for topics the replicas see to.
func (h *brokerHalf) applyConfigs(delta *cluster.Delta, img *cluster.Image) {
	if !h.configs.concern(delta) {
		return
	}
	dynamic := h.configs.dynamic(img)
	h.throttles.set(dynamic)
	h.transactions.SetVerification(dynamic.VerifyTransactions)
	h.cordonDirs(dynamic.CordonedDirs)
	h.cleaner.SetConfig(h.cleanerConfig(dynamic.Cleaner))
	h.puller.Resize(dynamic.Fetchers)
	h.n.limits.set(dynamic.Connections)
}

// recheckThrottle has replicas fetched at once that a throttle may hold no more: of
// that both a broker's config and a topic's tell.
func (h *brokerHalf) recheckThrottle(delta *cluster.Delta) {
	for range delta.ChangedConfigs() {
		h.puller.Recheck()
		return
	}
}
