package role

import (
	"math"

	"github.com/klamm/klamm/broker/internal/backup"
	"github.com/klamm/klamm/broker/internal/restore"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/cluster/policy"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/internal/wire/remotereport"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// newBackup sets s.backup and s.restores, if the broker has a bucket.
func (s *services) newBackup(settings config.Backup) {
	if s.tier == nil {
		return
	}
	s.backup = backup.New(backup.Config{
		Node: s.Config.Node.ID, ClusterID: s.ClusterID, Broker: s.broker, Replicas: s.replicas, Tier: s.tier,
		Transactions:  s.transactions.Service(),
		Dial:          s.peerDialer("backup", client.Config{MaxFrame: math.MaxInt32}),
		ActivateStore: backup.StoreActivator(s.requests),
		DeleteDelay:   s.Config.Remote.DeleteDelay, ObjectBytes: s.Simulation.ObjectBytes,
		Schedule: point.Schedule{HourlyAfter: s.Config.Remote.HourlyPointsAfter, DailyAfter: s.Config.Remote.DailyPointsAfter},
		Now:      s.Now, FS: s.FS, Dir: s.Config.Dirs.Metadata, FileDefaults: policy.FileDefaults(s.Static),
	}, s.RequestLog)
	s.backup.SetSettings(backup.Settings(settings))
	s.restores = restore.New(restore.Config{
		Node: s.Config.Node.ID, Replicas: s.replicas, Tier: s.tier, Backup: s.backup, Finish: restore.Finisher(s.requests, s.broker.Image),
		Workers: s.Budget.Remote.Downloads, MemoryBytes: s.Budget.Remote.RestoreBytes,
	}, s.RequestLog)
}

// cleanerLimit returns the offset up to which a replica may be compacted.
func (s *services) cleanerLimit(topic protocol.UUID, partition int32) int64 {
	if s.compactionPaused() {
		return 0
	}
	if s.backup == nil {
		return s.replicas.HighWatermark(topic, partition)
	}
	return s.backup.CleanerLimit(topic, partition)
}

// describeRestores returns the restored topics that are selected.
func (s *services) describeRestores(img *metadata.Image, selected func(topic string) bool) (all []remotereport.Restore) {
	loads := make(map[protocol.UUID][]remotereport.Load)
	for _, p := range s.restores.Partitions() {
		load := remotereport.Load{Partition: p.Partition, LeaderEpoch: int32(p.LeaderEpoch), LogEndOffset: p.LEO, Loaded: p.Loaded}
		if p.Loaded && len(p.Gaps) <= remotereport.MaxGaps {
			load.ListsGaps, load.Gaps = true, p.Gaps
		}
		if p.Failure.Err != nil {
			load.Error = p.Failure.Err.Error()
		}
		loads[p.TopicID] = append(loads[p.TopicID], load)
	}
	for t, origin := range img.RestoredTopics() {
		if selected(t.Name) {
			all = append(all, remotereport.Restore{Topic: t.Name, TopicID: t.ID.String(), Origin: origin.String(), Partitions: loads[t.ID]})
		}
	}
	return all
}
