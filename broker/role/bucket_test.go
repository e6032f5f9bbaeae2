package role

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/internal/wire/remotereport"
	"github.com/klamm/klamm/metadata"
)

const bucketSettings = "remote.log.storage.system.enable=true klamm.remote.url=s3://bucket remote.log.manager.task.interval.ms=1000"

// remoteReport returns what the broker tells klamm backup status.
func (n *node) remoteReport() *remotereport.Report {
	n.t.Helper()
	req := kmsg.NewPtrDescribeLogDirsRequest()
	remotereport.Call.Ask(req, wire.Empty{})
	report, err := remotereport.Call.ReadIfAny(ask[*kmsg.DescribeLogDirsResponse](n, req))
	n.must(err)
	return report
}

// createTiered makes a topic in which each record fills a segment, and only the active one stays local.
func (n *node) createTiered(topic string) {
	n.t.Helper()
	n.create(topicRequest(topic, "remote.storage.enable=true", "internal.segment.bytes=100", "local.retention.bytes=1"))
}

func (n *node) awaitOffloaded(offset int64) {
	n.t.Helper()
	n.await("the closed segments are only in the bucket", func() bool {
		all := n.remoteReport().Partitions
		return len(all) == 1 && all[0].RemoteEndOffset == offset && all[0].LocalStartOffset == offset
	})
}

func TestTieredRecordsAreReadBackFromTheBucket(t *testing.T) {
	withBroker(t, bucketSettings, func(t *testing.T, n *node) {
		n.createTiered("t")
		n.produce("t", "a=1 b=2 c=3")
		n.awaitOffloaded(2)
		n.must(n.stopBroker())
		n.must(n.startBroker())
		n.expect("t", "a=1 b=2 c=3")
		n.awaitMetric(`kafka_server_brokertopicmetrics_remotelogmetadatacount{topic="t"}`, 2)
	})
}

func TestRecordsStayLocalWhileTheBucketIsDown(t *testing.T) {
	withBroker(t, bucketSettings, func(t *testing.T, n *node) {
		n.createTiered("t")
		n.produce("t", "a=1 b=2")
		n.awaitOffloaded(1)
		n.bucket.SetFaults(memstore.Faults{Down: true})
		n.produce("t", "c=3 d=4")
		n.awaitProblem(problem.RemoteUnavailable, true)
		if p := n.remoteReport().Partitions[0]; p.LocalStartOffset != 1 || p.LagSegments != 2 {
			t.Errorf("during the outage the partition is %+v, want the local start 1 and a lag of 2 segments", p)
		}
		n.bucket.SetFaults(memstore.Faults{})
		n.awaitOffloaded(3)
		n.awaitProblem(problem.RemoteUnavailable, false)
	})
}

// nextPoint returns an atomic recovery point that is later than the call.
func (n *node) nextPoint() (point.Backup, *point.Point) {
	n.t.Helper()
	now := time.Now().UnixMilli()
	n.await("the broker has taken a point", func() bool {
		backup := n.remoteReport().Backup
		return backup != nil && backup.AtomicMs > now
	})
	store, _ := n.image().RemoteStore()
	backup := point.Backup{Cluster: remote.Cluster{Store: n.bucket.Direct(), ID: store}}
	p, err := backup.Newest(n.t.Context(), new(point.Point))
	n.must(err)
	return backup, p
}

func TestDynamicIntervalStartsTheBackup(t *testing.T) {
	withBroker(t, bucketSettings, func(t *testing.T, n *node) {
		n.create(topicRequest("t"))
		n.produce("t", "a=1 b=2")
		n.configure("", "klamm.backup.interval.ms", "1000")
		_, p := n.nextPoint()
		if got := p.Partition(n.topicID("t").String(), 0); got.Start != 0 || got.End != 2 {
			t.Errorf("the point has the offsets from %d to %d, want 0 to 2", got.Start, got.End)
		}
		if got := n.metric("klamm_backup_age_seconds"); got < 0 || got > 2 {
			t.Errorf("the metrics give the backup an age of %v s", got)
		}
		n.bucket.SetFaults(memstore.Faults{Down: true})
		n.awaitProblem(problem.BackupTaskFailing, true)
	})
}

func TestRestoreBringsBackAPoint(t *testing.T) {
	withBroker(t, bucketSettings+" klamm.backup.interval.ms=1000", func(t *testing.T, n *node) {
		n.create(topicRequest("t"))
		n.produce("t", "a=1 b=2")
		backup, p := n.nextPoint()
		n.produce("t", "later=3")

		// These are the steps of klamm backup restore.
		origin := metadata.Origin{Store: backup.ID, Topic: n.topicID("t"), Point: p.ID.String(), State: metadata.RestoreLoading, SinceMs: time.Now().UnixMilli()}
		topic := topicRequest("restored")
		wire.Origin.Set(&topic.UnknownTags, []byte(origin.String()))
		n.create(topic)
		n.await("the partition is loaded", func() bool {
			all := n.remoteReport().Restores
			return len(all) == 1 && len(all[0].Partitions) == 1 && all[0].Partitions[0].Loaded
		})
		if n.tryProduce("restored", "early=0") == 0 {
			t.Error("a topic that is still loading accepts a record")
		}
		origin.State = metadata.RestoreCopying
		opening := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "restored"}
		wire.Origin.Set(&opening.UnknownTags, []byte(origin.String()))
		n.alter(opening)

		n.await("the broker has finished the restore", func() bool { return n.image().Origin("restored").State == metadata.RestoreDone })
		n.produce("restored", "c=3")
		n.expect("restored", "a=1 b=2 c=3")
	})
}
