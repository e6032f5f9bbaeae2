package role

import (
	"github.com/klamm/klamm/broker/internal/tier"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// newTier sets and returns s.tier, if the broker has a bucket.
func (s *services) newTier() replica.Tier {
	if s.Bucket == nil {
		return nil
	}
	s.tier = tier.New(tier.Config{
		Node: s.Config.Node.ID, Store: s.Bucket, Source: s.Source, Logs: s.store, Replicas: func() *replica.Manager { return s.replicas }, TopicConfig: s.configs.topic,
		Interval: s.Config.Remote.TaskInterval, DeleteDelay: s.Config.Remote.DeleteDelay, SweepInterval: s.Simulation.SweepInterval, ReadBytes: s.Budget.RemoteReadBytes,
		AuditBytesPerSecond: s.Config.Remote.AuditBytesPerSecond,
		AuditInterval:       s.Config.Remote.AuditInterval,
		Concurrency:         s.Budget.Remote,

		FS: s.FS, Dir: s.Config.Dirs.Metadata, FoundMarker: s.broker.ReportMarker, CatchUp: s.broker.CatchUp, MetadataEpochAt: s.metadataEpochAt,
		Dial: s.peerDialer("tier", client.Config{}),
	}, s.Log)
	return s.tier
}

func (s *services) metadataEpochAt(offset int64) protocol.ControllerEpoch {
	epoch := s.Metadata.Log.EpochFor(offset)
	if offset < s.Metadata.Log.LogStartOffset() {
		return -1
	}
	return protocol.ControllerEpoch(epoch)
}
