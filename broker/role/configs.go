package role

import (
	"slices"

	"github.com/klamm/klamm/broker/internal/backup"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/unsupported"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// configs resolves this broker's configs in an image. In order of precedence they come from records
// for this broker, records for all brokers, server.properties and Kafka's defaults.
type configs struct {
	node      protocol.NodeID
	static    config.Lookup
	listeners []string
}

// dynamic returns the configs that can change at run time, except for the defaults of topics.
func (c configs) dynamic(img *metadata.Image) config.Dynamic {
	names := slices.Clone(c.listeners)
	current, _ := c.brokerListeners(img) // an invalid list adds no listener
	for _, l := range current {
		names = append(names, l.Name)
	}
	return config.ResolveDynamic(img.Layers(c.node, c.static), names)
}

// brokerListeners returns the broker listeners that should be open.
func (c configs) brokerListeners(img *metadata.Image) ([]config.Listener, error) {
	return config.BrokerListeners(img.Layers(c.node, c.static))
}

// changedIn reports whether a delta changes configs of this broker or of all brokers.
func (c configs) changedIn(delta *metadata.Delta) bool {
	for res := range delta.ChangedConfigs() {
		if res.Type == metadata.ResourceBroker && unsupported.AppliesTo(c.node, res) {
			return true
		}
	}
	return false
}

// applyConfigs applies this broker's dynamic configs. The replicas apply the defaults of topics.
func (s *services) applyConfigs(dynamic config.Dynamic) {
	s.transactions.SetVerification(dynamic.VerifyTransactions)
	s.cordonDirs(dynamic.CordonedDirs)
	if limit := s.Budget.CleanerBytes; dynamic.Cleaner.MapBytes > limit {
		s.Log.Info().Int64("bytes", limit).Msg("log.cleaner.dedupe.buffer.size is limited to an eighth of the memory")
	}
	s.cleaner.SetConfig(s.cleanerConfig(dynamic.Cleaner))
	if s.tier != nil {
		if limit := s.Budget.Remote.MaxUploads; dynamic.Remote.Uploads > limit {
			s.Log.Info().Int("uploads", limit).Msg("remote.log.manager.copier.thread.pool.size is limited by the memory or the open files")
		}
		s.tier.SetLimits(dynamic.Remote)
		s.backup.SetSettings(backup.Settings(dynamic.Backup))
	}
	s.fetchers.Resize(dynamic.Fetchers)
	s.Listeners.SetConnectionLimits(dynamic.Connections)
}
