package replica

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// node is broker 1 with one log directory in memory.
type node struct {
	t       *testing.T
	fs      vfs.FS
	store   *storage.Store
	manager *Manager
	image   *metadata.Image
	configs []string // the topics whose configuration was resolved
	// configure changes the manager's configuration at each start.
	configure func(*Config)
}

func newNode(t *testing.T) *node { return newNodeWith(t, func(*Config) {}) }

func newNodeWith(t *testing.T, configure func(*Config)) *node {
	n := &node{t: t, fs: vfs.NewMem(), image: metadata.Empty(), configure: configure}
	meta := storage.MetaProperties{ClusterID: "c", NodeID: 1, DirectoryID: protocol.UUID{9}}
	if err := storage.Format(n.fs, "/data", meta, time.Unix(0, 0)); err != nil {
		t.Fatal(err)
	}
	n.start()
	return n
}

// start opens the directory and begins without metadata.
func (n *node) start() {
	n.t.Helper()
	dir, err := storage.OpenDir(n.fs, "/data", time.Unix(0, 0))
	if err != nil {
		n.t.Fatal(err)
	}
	n.store, err = storage.OpenStore(context.Background(), n.fs, []*storage.Dir{dir}, storage.DefaultStoreConfig(), zerolog.Nop())
	if err != nil {
		n.t.Fatal(err)
	}
	cfg := Config{
		Node: 1, Store: NewStore(n.store),
		TopicConfig: func(img *metadata.Image, topic string) TopicConfig {
			n.configs = append(n.configs, topic)
			c := TopicConfig{Log: storage.DefaultLogConfig(), MinInSyncReplicas: 1}
			if _, ok := img.Config(metadata.Resource{Type: metadata.ResourceTopic, Name: topic}, "min.insync.replicas"); ok {
				c.MinInSyncReplicas = 2
			}
			return c
		},
	}
	n.configure(&cfg)
	n.manager = NewManager(cfg, zerolog.Nop())
}

// restart shuts down cleanly, starts, and applies the whole image as one delta.
func (n *node) restart(img *metadata.Image) {
	n.t.Helper()
	n.shutDown(1)
	n.startWith(img)
}

// shutDown closes the directory cleanly, under a broker epoch.
func (n *node) shutDown(epoch protocol.BrokerEpoch) {
	n.t.Helper()
	n.manager.SaveBacklogs()
	if err := n.store.Close(epoch, n.manager.HighWatermarks()); err != nil {
		n.t.Fatal(err)
	}
	for _, d := range n.store.Dirs() {
		if err := d.Close(); err != nil {
			n.t.Fatal(err)
		}
	}
}

// startWith starts, and applies the whole image as one delta.
func (n *node) startWith(img *metadata.Image) {
	n.t.Helper()
	n.start()
	n.image = metadata.Empty()
	delta := imagetest.Delta(n.t, n.image, slices.Collect(img.Records())...)
	n.image = delta.Apply(img.Offset(), 1, 0)
	n.manager.Apply(delta, n.image)
}

func (n *node) apply(records ...record.Record) {
	n.t.Helper()
	delta := imagetest.Delta(n.t, n.image, records...)
	n.image = delta.Apply(n.image.Offset()+1, 1, 0)
	n.manager.Apply(delta, n.image)
}

// topicRecords returns the records of a topic with one partition per leader.
func topicRecords(name string, id byte, leaders ...protocol.NodeID) []record.Record {
	out := []record.Record{&record.Topic{Name: name, TopicID: protocol.UUID{id}}}
	for i, leader := range leaders {
		out = append(out, &record.Partition{
			TopicID: protocol.UUID{id}, PartitionID: int32(i), Leader: leader,
			Replicas: []protocol.NodeID{1, 2}, ISR: []protocol.NodeID{1},
		})
	}
	return out
}

// roles describes each partition's role, leader epoch and high watermark.
func (n *node) roles() string {
	n.t.Helper()
	var out []string
	for p := range n.manager.Partitions() {
		p.mu.Lock()
		role := map[role]string{roleNone: "offline", roleLeader: "leader", roleFollower: "follower", roleDeleted: "gone"}[p.role]
		out = append(out, fmt.Sprintf("%s/%d %s epoch %d hw %d", p.tp, p.topicID[0], role, p.state.LeaderEpoch, p.highWatermark))
		p.mu.Unlock()
	}
	slices.Sort(out)
	return strings.Join(out, "\n")
}

func (n *node) wantRoles(want ...string) {
	n.t.Helper()
	if got := n.roles(); got != strings.Join(want, "\n") {
		n.t.Errorf("roles:\n%s\nwant:\n%s", got, strings.Join(want, "\n"))
	}
}

// dirs lists the replicas' directories, without the unique IDs of renamed ones.
func (n *node) dirs() string {
	n.t.Helper()
	entries, err := n.fs.ReadDir("/data")
	if err != nil {
		n.t.Fatal(err)
	}
	var out []string
	for _, e := range entries {
		if !e.IsDir {
			continue
		}
		name := e.Name
		if dot := strings.LastIndexByte(name, '.'); dot > 0 {
			name = name[:dot] + name[strings.LastIndexByte(name, '-'):]
		}
		out = append(out, name)
	}
	slices.Sort(out)
	return strings.Join(out, " ")
}

func (n *node) wantDirs(want string) {
	n.t.Helper()
	if got := n.dirs(); got != want {
		n.t.Errorf("directories %q, want %q", got, want)
	}
}

func (n *node) appendTo(id byte, count int) {
	n.t.Helper()
	p, ok := n.manager.Partition(protocol.UUID{id}, 0)
	if !ok {
		n.t.Fatal("no partition")
	}
	if _, err := p.AppendAsLeader(records(count), true, storage.AppendOptions{}); err != nil {
		n.t.Fatal(err)
	}
}

func TestApply(t *testing.T) {
	n := newNode(t)
	n.apply(topicRecords("a", 1, 1, 2, -1)...)
	n.wantRoles("a-0/1 leader epoch 0 hw 0", "a-1/1 follower epoch 0 hw 0", "a-2/1 follower epoch 0 hw 0")
	n.wantDirs("a-0 a-1 a-2")
	n.appendTo(1, 3)

	// Leadership moves away and comes back.
	n.apply(&record.PartitionChange{TopicID: protocol.UUID{1}, Leader: 2, LeaderRecovery: record.RecoveryUnchanged})
	n.wantRoles("a-0/1 follower epoch 1 hw 3", "a-1/1 follower epoch 0 hw 0", "a-2/1 follower epoch 0 hw 0")
	n.apply(&record.PartitionChange{TopicID: protocol.UUID{1}, Leader: 1, LeaderRecovery: record.RecoveryUnchanged})
	n.wantRoles("a-0/1 leader epoch 2 hw 3", "a-1/1 follower epoch 0 hw 0", "a-2/1 follower epoch 0 hw 0")
	log, _ := n.store.Get(protocol.TopicPartition{Topic: "a"})
	if epoch, end := log.EndOffsetFor(0); epoch != 0 || end != 3 {
		t.Errorf("epoch 0 ends at %d (%d), want 3", end, epoch)
	}

	// A replica is moved to another broker.
	n.apply(&record.PartitionChange{
		TopicID: protocol.UUID{1}, PartitionID: 1, Replicas: []protocol.NodeID{2, 3},
		Leader: record.LeaderUnchanged, LeaderRecovery: record.RecoveryUnchanged,
	})
	n.wantRoles("a-0/1 leader epoch 2 hw 3", "a-2/1 follower epoch 0 hw 0")
	n.wantDirs("a-0 a-1-delete a-2")
}

// If one delta deletes a topic and creates another of the same name, the new one starts empty
// (regression B107).
func TestRecreatedInOneDelta(t *testing.T) {
	n := newNode(t)
	n.apply(topicRecords("a", 1, 1)...)
	n.appendTo(1, 3)
	old, _ := n.manager.Partition(protocol.UUID{1}, 0)
	n.apply(append([]record.Record{&record.RemoveTopic{TopicID: protocol.UUID{1}}}, topicRecords("a", 2, 1)...)...)
	n.wantRoles("a-0/2 leader epoch 0 hw 0")
	n.wantDirs("a-0 a-0-delete")
	if _, err := old.AppendAsLeader(records(1), false, storage.AppendOptions{}); protocol.CodeOf(err) != protocol.ErrNotLeaderForPartition {
		t.Errorf("append to the deleted one: %v", err)
	}
	if _, ok := n.manager.Partition(protocol.UUID{1}, 0); ok {
		t.Error("the deleted one is still found")
	}
}

// A restart restores the records and high watermarks. It sets aside the logs that were deleted or
// reassigned meanwhile, matching them by topic ID.
func TestRestart(t *testing.T) {
	n := newNode(t)
	for i, name := range []string{"kept", "deleted", "recreated"} {
		n.apply(topicRecords(name, byte(i+1), 1)...)
		n.appendTo(byte(i+1), i+1)
	}
	n.wantDirs("deleted-0 kept-0 recreated-0")
	// The metadata changes while the broker is down.
	delta := imagetest.Delta(t, n.image, append([]record.Record{
		&record.RemoveTopic{TopicID: protocol.UUID{2}}, &record.RemoveTopic{TopicID: protocol.UUID{3}},
	}, topicRecords("recreated", 4, 1)...)...)
	n.restart(delta.Apply(10, 1, 0))
	n.wantRoles("kept-0/1 leader epoch 0 hw 1", "recreated-0/4 leader epoch 0 hw 0")
	n.wantDirs("deleted-0-stray kept-0 recreated-0 recreated-0-stray")
}

func TestReconfigure(t *testing.T) {
	n := newNode(t)
	n.apply(topicRecords("a", 1, 1, 1)...)
	n.apply(topicRecords("b", 2, 1)...)
	if want := []string{"a", "b"}; !slices.Equal(n.configs, want) {
		t.Errorf("resolved the configuration of %v, want %v: once a topic", n.configs, want)
	}
	p, _ := n.manager.Partition(protocol.UUID{1}, 1)
	other, _ := n.manager.Partition(protocol.UUID{2}, 0)
	value := "2"
	n.apply(&record.Config{ResourceType: metadata.ResourceTopic, ResourceName: "a", Name: "min.insync.replicas", Value: &value})
	if p.Config().MinInSyncReplicas != 2 || other.Config().MinInSyncReplicas != 1 {
		t.Errorf("min.insync.replicas %d and %d, want 2 and 1", p.Config().MinInSyncReplicas, other.Config().MinInSyncReplicas)
	}
	n.configs = nil
	n.apply(&record.Config{ResourceType: metadata.ResourceBroker, ResourceName: "", Name: "log.segment.bytes", Value: &value})
	slices.Sort(n.configs)
	if want := []string{"a", "b"}; !slices.Equal(n.configs, want) {
		t.Errorf("after a change of a default: resolved %v, want %v", n.configs, want)
	}
}

// TestApplyMany changes the roles of many partitions concurrently. Run it with -race.
func TestApplyMany(t *testing.T) {
	n := newNode(t)
	var leaders []protocol.NodeID
	for i := range 200 {
		leaders = append(leaders, protocol.NodeID(1+i%2))
	}
	n.apply(topicRecords("a", 1, leaders...)...)
	leading := 0
	for p := range n.manager.Partitions() {
		if p.localState().leaderEpoch != 0 {
			t.Errorf("%s has no role", p.tp)
		}
		p.mu.Lock()
		if p.role == roleLeader {
			leading++
		}
		p.mu.Unlock()
	}
	if leading != 100 {
		t.Errorf("leads %d, want 100", leading)
	}
	n.apply(&record.RemoveTopic{TopicID: protocol.UUID{1}})
	n.wantRoles()
}
