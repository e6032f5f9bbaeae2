package tier

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/base/workqueue"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// volumes has little space in /short.
type volumes struct{ vfs.FS }

func (volumes) Space(path string) (total, usable int64, _ error) {
	if path == "/short" {
		return 100 << 30, 10 << 30, nil
	}
	return 100 << 30, 90 << 30, nil
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newLeader returns a service whose broker leads one partition in /short and one in /ample.
func newLeader(t *testing.T, tiered bool) *Service {
	fsys, topic := volumes{vfs.NewMem()}, protocol.UUID{1}
	var dirs []*storage.Dir
	delta := metadata.NewDelta(metadata.Empty())
	must(t, delta.Replay(&record.Topic{Name: "t", TopicID: topic}))
	must(t, delta.Replay(&record.FeatureLevel{Name: feature.Remote, Level: 1, StoreID: protocol.UUID{2}, StoreMarked: true}))
	for i, path := range []string{"/short", "/ample"} {
		must(t, storage.Format(fsys, path, storage.MetaProperties{ClusterID: "c", NodeID: 1}, time.Now()))
		dir, err := storage.OpenDir(fsys, path, time.Now())
		must(t, err)
		dirs = append(dirs, dir)
		must(t, delta.Replay(&record.Partition{
			TopicID: topic, PartitionID: int32(i), Leader: 1, Replicas: []protocol.NodeID{1}, ISR: []protocol.NodeID{1}, Directories: []protocol.UUID{dir.ID()},
		}))
	}
	logs, err := storage.OpenStore(t.Context(), fsys, dirs, storage.DefaultStoreConfig(), zerolog.Nop())
	must(t, err)
	cfg := replica.TopicConfig{Log: storage.DefaultLogConfig()}
	cfg.Log.Tiered, cfg.Log.KeepRemote = tiered, true
	var replicas *replica.Manager
	s := New(Config{Node: 1, Store: memstore.New(), Logs: logs, FS: fsys, Dir: "/ample", Replicas: func() *replica.Manager { return replicas }}, zerolog.Nop())
	replicas = replica.NewManager(replica.Config{
		Node: 1, Store: replica.NewStore(logs), Tier: s, TopicConfig: func(*metadata.Image, string) replica.TopicConfig { return cfg },
	}, zerolog.Nop())
	img := delta.Apply(0, 0, 0)
	s.Apply(delta, img)
	cluster, _ := s.cluster()
	must(t, s.cfg.Store.Put(t.Context(), cluster.MarkerKey(), objectstore.Bytes(nil)))
	s.bucket.checked = cluster.ID
	replicas.Apply(delta, img)
	return s
}

// drain returns the partitions that are due.
func drain(q *workqueue.Queue[*partition]) (due []*partition) {
	for p, ok := q.Begin(1); ok; p, ok = q.Begin(1) {
		due = append(due, p)
		q.End(p)
	}
	return due
}

func TestAShortVolumeQueuesOnlyItsPartitions(t *testing.T) {
	s := newLeader(t, true)
	s.routine = workqueue.New[*partition]()
	s.queueShort()
	if queued := drain(s.routine); len(queued) != 1 || queued[0].TierState().Log.Dir().Path() != "/short" {
		t.Errorf("%d partitions are queued, want only that in /short", len(queued))
	}
}

func TestLookupsMayWaitForTheRemoteRecordsOfAnUntieredTopic(t *testing.T) {
	p, _ := newLeader(t, false).cfg.Replicas().Partition(protocol.UUID{1}, 1)
	if p.MayWaitFor(0) {
		t.Error("a lookup may wait without remote records")
	}
	log := p.TierState().Log
	producers, err := log.ProducerSnapshot(0)
	must(t, err)
	must(t, log.RestartAfter(storage.RemotePrefix{End: 5, Producers: producers}))
	if !p.MayWaitFor(0) {
		t.Error("a lookup may not wait for the remote records")
	}
}

func TestATaskThatFindsItsPartitionBusyRunsAfterwards(t *testing.T) {
	s := newLeader(t, true)
	busy := leaderTask(s).t
	s.routine = workqueue.New[*partition]()
	busy.begin(func() {})
	s.work(t.Context(), busy, nil)
	s.end(busy)
	if queued := drain(s.routine); len(queued) != 1 || queued[0] != busy {
		t.Errorf("%d partitions are queued, want the one whose task could not begin", len(queued))
	}
}

func TestOnlyAFenceThatTheControllerDoesNotKnowIsAConflict(t *testing.T) {
	for _, learns := range []string{"never", "when it asks", "after a replaced controller has responded"} {
		s := newLeader(t, true)
		k := leaderTask(s)
		elect := func() {
			change := record.NewPartitionChange(k.t.TopicID(), 1)
			change.Leader = 2
			apply(t, s, change)
		}
		s.cfg.CatchUp = func(context.Context) error {
			if learns == "when it asks" {
				elect()
			}
			return nil
		}
		successor := remote.Writer{Partition: k.t.folder, Epoch: k.LeaderEpoch + 1}
		must(t, successor.TakeOver(t.Context(), remote.Manifest{}))
		s.work(t.Context(), k.t, nil)
		if learns == "after a replaced controller has responded" {
			elect()
		}
		if err := s.Status().Conflict; (err != nil) != (learns == "never") {
			t.Errorf("a leader that learns of its successor %s reports %v", learns, err)
		}
	}
}

func TestAnUploadThatFindsItsPartitionBusyGetsTheNextTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newLeader(t, true)
		busy := leaderTask(s).t
		s.routine, s.uploads = workqueue.New[*partition](), workqueue.New[*partition]()
		busy.begin(func() {})
		go s.workWithUploads(t.Context(), busy)
		if synctest.Wait(); !busy.rollChecked.IsZero() {
			t.Fatal("the upload's turn has run beside another task")
		}
		s.end(busy)
		if synctest.Wait(); busy.rollChecked.IsZero() {
			t.Error("the upload has not had its turn")
		}
		// Behind a rate limit, the partition could wait in that queue for hours.
		if queued := drain(s.uploads); len(queued) != 0 {
			t.Errorf("%d partitions have returned to the queue for uploads", len(queued))
		}
	})
}
