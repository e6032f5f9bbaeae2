package role

import (
	"fmt"

	"github.com/klamm/klamm/broker"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/backend"
	"github.com/klamm/klamm/storage/vfs"
)

// openBuckets makes no request, so a broker starts while the bucket is down.
func openBuckets(c config.Remote) (own, source objectstore.Store, err error) {
	if !c.Enabled {
		return nil, nil, nil
	}
	if own, err = backend.Open(backend.ConfigOf(c)); err != nil || c.SourceURL == "" {
		return own, nil, err
	}
	c.URL = c.SourceURL
	if source, err = backend.Open(backend.ConfigOf(c)); err != nil {
		err = fmt.Errorf("klamm.remote.source.url: %w", err)
	}
	return own, source, err
}

// newTier sets and returns s.tier, if the broker has a bucket.
func (s *services) newTier() replica.Tier {
	if s.bucket == nil {
		return nil
	}
	s.tier = broker.NewTier(broker.TierConfig{
		Node: s.Config.Node.ID, Store: s.bucket, Source: s.source, Logs: s.store, Replicas: func() *replica.Manager { return s.replicas }, TopicConfig: s.configs.topic,
		Interval: s.Config.Remote.TaskInterval, DeleteDelay: s.Config.Remote.DeleteDelay, ReadBytes: s.Budget.RemoteReadBytes,
		FS: vfs.OS(), Dir: s.Config.Dirs.Metadata, FoundMarker: s.broker.ReportMarker,
	}, s.Log)
	return s.tier
}
