package replica

import (
	"errors"
	"io/fs"
	"strings"
	"syscall"
	"testing"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

// failingStore cannot open the logs of one topic while err is set.
type failingStore struct {
	Store
	topic string
	err   error
}

func (s *failingStore) Open(tp protocol.TopicPartition, topicID, dir protocol.UUID, config *TopicConfig) (Log, int64, error) {
	if tp.Topic == s.topic && s.err != nil {
		return nil, 0, s.err
	}
	return s.Store.Open(tp, topicID, dir, config)
}

func (n *node) wantOffline(want ...string) {
	n.t.Helper()
	var got []string
	for _, r := range n.manager.OfflineReplicas() {
		got = append(got, r.TopicPartition.String()+": "+r.Err.Error())
	}
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		n.t.Fatalf("offline replicas are %q, want %q", got, want)
	}
}

func TestReplicaThatCannotBeOpenedIsRetried(t *testing.T) {
	n := newNode(t)
	store := &failingStore{n.manager.cfg.Store, "new", errors.New("no space")}
	n.manager.cfg.Store = store
	n.apply(append(topicRecords("old", 1, 1), topicRecords("new", 2, 1)...)...)
	n.appendTo(1, 3)
	n.manager.retryOffline()
	n.wantOffline("new-0: no space")

	store.err = nil
	n.manager.retryOffline()
	n.wantOffline()
	n.appendTo(2, 3)
}

func TestRefusedTopicIsOfflineUntilItsConfigChanges(t *testing.T) {
	n := newNode(t)
	resolve := n.manager.cfg.TopicConfig
	n.manager.cfg.TopicConfig = func(img *metadata.Image, topic string) TopicConfig {
		c := resolve(img, topic)
		if _, ok := img.Config(metadata.Resource{Type: metadata.ResourceTopic, Name: topic}, "refuse"); ok {
			c.Refusal = errors.New("refused")
		}
		return c
	}
	refuse := func(value *string) record.Record {
		return &record.Config{ResourceType: metadata.ResourceTopic, ResourceName: "t", Name: "refuse", Value: value}
	}
	n.apply(topicRecords("t", 1, 1)...)
	n.appendTo(1, 3)
	n.apply(refuse(new("yes")))
	n.wantOffline("t-0: refused")
	p, _ := n.manager.Partition(protocol.UUID{1}, 0)
	if _, online := p.HighWatermark(); online {
		t.Fatal("the refused replica is online")
	}

	n.apply(refuse(nil))
	n.manager.retryOffline()
	n.wantOffline()
	n.appendTo(1, 3)
}

func TestReplicaIsNotOfflineOnceItNeedNotTruncate(t *testing.T) {
	n, p := formerLeader(t)
	n.change(electUncleanly...)
	n.fs.(*vfs.Mem).SetHook(func(op vfs.Op) error {
		if strings.Contains(op.Path, "-delete") {
			return syscall.ENOSPC
		}
		return nil
	})
	if err := truncate(p, 0); err == nil || len(n.manager.OfflineReplicas()) != 1 {
		t.Fatalf("got %v and the offline replicas %v", err, n.manager.OfflineReplicas())
	}
	n.change(func(c *record.PartitionChange) { c.Leader, c.ISR = 1, []protocol.NodeID{1} })
	n.wantOffline()
}

// lockedStrays refuses to list stray directories while it is locked.
type lockedStrays struct {
	vfs.FS
	locked bool
}

func (l *lockedStrays) ReadDir(path string) ([]vfs.Entry, error) {
	if l.locked && strings.HasSuffix(path, "-stray") {
		return nil, fs.ErrPermission
	}
	return l.FS.ReadDir(path)
}

func TestUnreadableStrayTakesOnlyItsPartitionOffline(t *testing.T) {
	n, _ := formerLeader(t)
	disk := &lockedStrays{FS: n.fs, locked: true}
	n.fs = disk
	n.restart(metadata.Empty())
	n.apply(append(topicRecords("t", 1, 1), topicRecords("other", 2, 1)...)...)
	n.appendTo(2, 3)
	if offline := n.manager.OfflineReplicas(); len(offline) != 1 || offline[0].Topic != "t" || !errors.Is(offline[0].Err, fs.ErrPermission) {
		t.Fatalf("the offline replicas are %v, want t-0", offline)
	}

	disk.locked = false
	n.manager.retryOffline()
	n.wantOffline()
	if log, _ := n.store.Get(protocol.TopicPartition{Topic: "t"}); log.LEO() != 6 {
		t.Errorf("the log ends at offset %d, want the stray's 6", log.LEO())
	}
}
