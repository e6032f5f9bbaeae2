package role

import (
	"github.com/klamm/klamm/broker"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/backend"
	"github.com/klamm/klamm/storage/vfs"
)

// openBucket makes no request, so a broker starts while the bucket is down.
func openBucket(c config.Remote) (objectstore.Store, error) {
	if !c.Enabled {
		return nil, nil
	}
	return backend.Open(backend.ConfigOf(c))
}

// newTier sets and returns s.tier, if the broker has a bucket.
func (s *services) newTier() replica.Tier {
	if s.bucket == nil {
		return nil
	}
	s.tier = broker.NewTier(broker.TierConfig{
		Node: s.Config.Node.ID, Store: s.bucket, Logs: s.store, Replicas: func() *replica.Manager { return s.replicas }, TopicConfig: s.configs.topic,
		Interval: s.Config.Remote.TaskInterval, DeleteDelay: s.Config.Remote.DeleteDelay, ReadBytes: s.Budget.RemoteReadBytes,
		FS: vfs.OS(), Dir: s.Config.Dirs.Metadata, FoundMarker: s.broker.ReportMarker,
	}, s.Log)
	return s.tier
}
