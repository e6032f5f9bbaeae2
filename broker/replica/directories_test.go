package replica

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// twoDirs is a node with directories 8 and 9.
func twoDirs(t *testing.T) *node {
	n := &node{t: t, fs: vfs.NewMem(), image: metadata.Empty()}
	for _, id := range []byte{8, 9} {
		meta := storage.MetaProperties{ClusterID: "c", NodeID: 1, DirectoryID: protocol.UUID{id}}
		if err := storage.Format(n.fs, fmt.Sprintf("/data%d", id), meta, time.Unix(0, 0)); err != nil {
			t.Fatal(err)
		}
	}
	n.openTwoDirs(storage.DefaultLogConfig())
	return n
}

// openTwoDirs starts the store and the manager of twoDirs.
func (n *node) openTwoDirs(logConfig storage.LogConfig) {
	var dirs []*storage.Dir
	for _, path := range []string{"/data8", "/data9"} {
		dir, err := storage.OpenDir(n.fs, path, time.Unix(0, 0))
		if err != nil {
			n.t.Fatal(err)
		}
		dirs = append(dirs, dir)
	}
	cfg := storage.DefaultStoreConfig()
	cfg.LogConfig = func(string) storage.LogConfig { return logConfig }
	var err error
	if n.store, err = storage.OpenStore(context.Background(), n.fs, dirs, cfg, zerolog.Nop()); err != nil {
		n.t.Fatal(err)
	}
	n.manager = NewManager(Config{
		Node: 1, Store: NewStore(n.store), Moves: MoveConfig{Directories: n.store},
		TopicConfig: func(*metadata.Image, string) TopicConfig {
			return TopicConfig{Log: logConfig, MinInSyncReplicas: 1}
		},
	}, zerolog.Nop())
}

func (n *node) in(id byte, dir protocol.UUID) []record.Record {
	return []record.Record{
		&record.Topic{Name: fmt.Sprint("t", id), TopicID: protocol.UUID{id}},
		&record.Partition{TopicID: protocol.UUID{id}, Leader: 1, Replicas: []protocol.NodeID{1}, ISR: []protocol.NodeID{1}, Directories: []protocol.UUID{dir}},
	}
}

func (n *node) works(id byte) bool {
	p, ok := n.manager.Partition(protocol.UUID{id}, 0)
	if !ok {
		n.t.Fatalf("no partition %d", id)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.role == roleLeader
}

// A failed directory takes only its own partitions offline, and later metadata does not bring them
// back. A replica that may be in it is not recreated elsewhere.
func TestDirectoryFails(t *testing.T) {
	n := twoDirs(t)
	n.apply(&record.FeatureLevel{Name: feature.MetadataVersion, Level: int16(feature.Latest)})
	n.apply(n.in(1, protocol.UUID{8})...)
	n.apply(n.in(2, protocol.UUID{9})...)
	n.store.Dirs()[0].Fail(errors.New("input/output error"))
	n.manager.DirFailed()
	if n.works(1) || !n.works(2) {
		t.Fatalf("works: %t in the failed directory, %t in the other", n.works(1), n.works(2))
	}
	again := record.NewPartitionChange(protocol.UUID{1}, 0)
	again.Leader = 1
	n.apply(again)
	if n.works(1) {
		t.Error("a partition in a failed directory leads again")
	}
	p, _ := n.manager.Partition(protocol.UUID{1}, 0)
	if _, err := p.AppendAsLeader(nil, false, storage.AppendOptions{}); protocol.CodeOf(err) != protocol.ErrKafkaStorageError {
		t.Errorf("an append fails with %v", err)
	}
	for id, dir := range map[byte]protocol.UUID{3: protocol.MigratingDir, 4: protocol.LostDir, 5: {77}, 6: {8}} {
		n.apply(n.in(id, dir)...)
		if n.works(id) {
			t.Errorf("a replica was recreated that may be in the failed directory (%v)", dir)
		}
	}
	n.apply(n.in(7, protocol.UnassignedDir)...)
	if l, ok := n.store.Get(protocol.TopicPartition{Topic: "t7"}); !n.works(7) || !ok || l.Dir() != n.store.Dirs()[1] {
		t.Error("a new replica is not in the directory that is left")
	}
	n.apply(&record.RemoveTopic{TopicID: protocol.UUID{1}})
	if err := n.store.Close(1, n.manager.HighWatermarks()); err != nil {
		t.Errorf("a stop fails for a directory that has failed before: %v", err)
	}
}

// The broker reports a replica's directory only if the metadata names none, or an unknown one.
func TestDirectoriesAreCompared(t *testing.T) {
	n := twoDirs(t)
	n.apply(&record.FeatureLevel{Name: feature.MetadataVersion, Level: int16(feature.Latest)})
	n.apply(n.in(1, protocol.UUID{8})...)
	if reported := n.manager.assignments.take(); len(reported) != 0 {
		t.Errorf("reported %v, although the metadata is correct", reported)
	}
	for id, named := range map[byte]protocol.UUID{2: protocol.UnassignedDir, 3: {77}} {
		n.apply(n.in(id, named)...)
		l, ok := n.store.Get(protocol.TopicPartition{Topic: fmt.Sprint("t", id)})
		if !ok {
			t.Fatal("there is no log")
		}
		reported := n.manager.assignments.take()
		if dir := reported[partitionKey{protocol.UUID{id}, 0}]; len(reported) != 1 || dir != l.Dir().ID() {
			t.Errorf("named %v: reported %v, but the log is in %v", named, reported, l.Dir().ID())
		}
	}
}

func TestStrayDoesNotReplaceALogWhoseDirectoryIsOffline(t *testing.T) {
	n, tp, topicID := twoDirs(t), protocol.TopicPartition{Topic: "t"}, protocol.UUID{1}
	online, offline := n.store.Dirs()[0], n.store.Dirs()[1]
	old, err := n.store.Create(tp, topicID, online)
	noError(t, err)
	_, err = old.AppendAsLeader(timed(1, 2), 0, storage.AppendOptions{})
	noError(t, errors.Join(err, n.store.SetAside(tp)))
	offline.Fail(errors.New("the disk is gone"))

	_, _, err = NewStore(n.store).Open(tp, topicID, offline.ID(), &TopicConfig{Log: storage.DefaultLogConfig()})
	if _, isOpen := n.store.Get(tp); isOpen || !errors.Is(err, protocol.ErrKafkaStorageError) {
		t.Errorf("a log is open: %t; the error is %v", isOpen, err)
	}
}
