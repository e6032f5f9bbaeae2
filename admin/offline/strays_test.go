package offline

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/internal/node/kept"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// setAside creates a log directory with the name of a stray log.
func (n node) setAside(partition string, topicID protocol.UUID) string {
	dir := fmt.Sprintf("a/%s.%032x-stray", partition, 1)
	n.write(dir+"/00000000000000000000.log", "")
	if topicID != protocol.ZeroUUID {
		n.write(dir+"/partition.metadata", "version: 0\ntopic_id: "+topicID.String())
	}
	return filepath.Join(n.root, dir)
}

// origins returns the origins of the strays in some directories, by partition.
func origins(t *testing.T, dirs ...string) map[string]string {
	t.Helper()
	strays, err := FindStrays(dirs)
	must(t, err)
	all := make(map[string]string)
	for _, s := range strays {
		all[fmt.Sprint(s.Topic, "-", s.Partition)] = s.Origin
	}
	return all
}

func TestStraysAreExplainedFromTheMetadata(t *testing.T) {
	n, orders := newNode(t, brokerOnly).format(FormatOptions{}), protocol.UUID{1}
	first := n.setAside("orders-0", orders)
	if got := origins(t, n.Dirs.Metadata); got["orders-0"] != "unknown: no metadata log here" {
		t.Errorf("without metadata, got %q", got)
	}

	partition := func(index int32, replicas ...protocol.NodeID) record.Record {
		return &record.Partition{TopicID: orders, PartitionID: index, Replicas: replicas, ISR: replicas, Leader: replicas[0], Directories: make([]protocol.UUID, len(replicas))}
	}
	n.writeLog(1, &record.Topic{Name: "orders", TopicID: orders}, partition(0, 5, 6), partition(1, 4, 5))
	n.setAside("orders-1", orders)
	n.setAside("orders-2", orders)
	n.setAside("orders-3", protocol.UUID{2})
	n.setAside("payments-0", protocol.UUID{3})
	n.setAside("new-0", protocol.ZeroUUID)
	defer n.watch()()
	want := map[string]string{
		"orders-0": "replica moved to brokers 5,6", "orders-1": "duplicate of a replica on this node", "orders-2": "no such partition",
		"orders-3": "topic deleted; another one has its name", "payments-0": "topic deleted", "new-0": "incomplete: it has no topic ID",
	}
	if got := origins(t, n.Dirs.Metadata); !maps.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := origins(t, first); len(got) != 1 || got["orders-0"] != want["orders-0"] {
		t.Errorf("for the path of one stray, got %q", got)
	}
}

func TestLossesAndCopiesOfTheMetadataAreMarkedAsKept(t *testing.T) {
	n := newNode(t, brokerOnly).format(FormatOptions{}).writeLog(1)
	saved, err := kept.Save(vfs.OS(), n.metadataLog(), 1, "the quorum was recovered", time.Now())
	must(t, err)
	dir, err := storage.OpenDir(vfs.OS(), n.Dirs.Metadata, time.Now())
	must(t, err)
	defer dir.Close()
	store, err := storage.OpenStore(t.Context(), vfs.OS(), []*storage.Dir{dir}, storage.DefaultStoreConfig(), zerolog.Nop())
	must(t, err)
	tp := protocol.TopicPartition{Topic: "orders"}
	log, err := store.Create(tp, protocol.UUID{1}, dir)
	must(t, err)
	must(t, store.NoteLoss(tp, log, storage.Loss{From: 3, To: 7, Reason: "an unclean election"}))
	must(t, store.Close(1, maps.All(map[protocol.TopicPartition]int64{})))

	want := map[string]string{MetadataLogDir: "the quorum was recovered", "orders-0": "lost offsets 3 to 6: an unclean election"}
	if got := origins(t, n.Dirs.Metadata); !maps.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := origins(t, saved); len(got) != 1 || got[MetadataLogDir] == "" {
		t.Errorf("for the path of the copy, got %q", got)
	}
	strays, err := FindStrays([]string{n.Dirs.Metadata})
	if err != nil || slices.ContainsFunc(strays, func(s Stray) bool { return !s.Kept }) {
		t.Errorf("got %+v and %v, want only kept copies", strays, err)
	}
	for path, want := range map[string]bool{n.setAside("orders-0", protocol.UUID{1}): true, n.setAside("orders-1", protocol.UUID{1}): false} {
		if strays, err := FindStrays([]string{path}); err != nil || len(strays) != 1 || strays[0].Kept != want {
			t.Errorf("got %+v and %v, want a log with Kept %v", strays, err, want)
		}
	}
}

// A node that has lost the log does not restore this stray, so it may be the last copy.
func TestStrayOfACancelledMoveIsMarkedAsKept(t *testing.T) {
	n := newNode(t, brokerOnly).format(FormatOptions{})
	path := n.setAside("orders-0", protocol.UUID{1})
	must(t, sidefile.Move.Replace(vfs.OS(), path, []byte(protocol.UUID{15: 1}.String())))
	strays, err := FindStrays([]string{n.Dirs.Metadata})
	if err != nil || len(strays) != 1 || !strays[0].Kept || !strings.Contains(strays[0].Origin, "cancelled move") {
		t.Errorf("got %+v and %v, want the kept copy of a cancelled move", strays, err)
	}
}

func TestRemovingStraysLeavesAllElse(t *testing.T) {
	n := newNode(t, brokerOnly).format(FormatOptions{}).writeLog(1)
	n.write("a/orders-0/00000000000000000000.log", "records")
	defer n.watch()()
	n.setAside("orders-0", protocol.UUID{1})
	_, err := kept.Save(vfs.OS(), n.metadataLog(), 1, "a reason", time.Now())
	must(t, err)
	strays, err := FindStrays([]string{n.Dirs.Metadata})
	if err != nil || len(strays) != 2 {
		t.Fatalf("got %+v and %v, want a stray log and a copy of the metadata", strays, err)
	}
	for _, s := range strays {
		if err := s.Remove(); err != nil || !s.Removed {
			t.Errorf("%s is not removed: %v", s.Path, err)
		}
	}
}

func TestFindStraysRefusesOtherPaths(t *testing.T) {
	n := newNode(t, brokerOnly).format(FormatOptions{})
	n.write("a/orders-0/00000000000000000000.log", "")
	n.write("a/my-stray/file", "")
	for path, want := range map[string]string{"a/orders-0": "is not a log directory", "a/my-stray": "is not a stray log", "missing": "no such file"} {
		_, err := FindStrays([]string{filepath.Join(n.root, path)})
		wantError(t, err, want)
	}
}
