//go:build integration

package replication

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/protocol"
)

const moveRate = "replica.alter.log.dirs.io.max.bytes.per.second"

// disks is a node with two log directories.
type disks struct{ *harness.World }

func startDisks(t *testing.T) *disks {
	c := harness.StartCluster(t, 1, "auto.create.topics.enable=false", "log.dirs=$NODE/data/a,$NODE/data/b",
		"log.segment.bytes=1048576", "log.segment.delete.delay.ms=100")
	return &disks{harness.NewWorld(t, c)}
}

// order requests a move of t-0 to a directory.
func (w *disks) order(dir string) {
	w.T.Helper()
	req := kmsg.NewPtrAlterReplicaLogDirsRequest()
	d := kmsg.AlterReplicaLogDirsRequestDir{Dir: w.Node(1).Data(dir)}
	d.Topics = append(d.Topics, kmsg.AlterReplicaLogDirsRequestDirTopic{Topic: "t", Partitions: []int32{0}})
	req.Dirs = append(req.Dirs, d)
	resp := harness.AskAt[*kmsg.AlterReplicaLogDirsResponse](w.World, 1, req)
	if code := protocol.Error(resp.Topics[0].Partitions[0].ErrorCode); code != protocol.None {
		w.T.Fatalf("move to %s: %v", dir, code)
	}
}

// where returns the directories of t-0 and of its future replica.
func (w *disks) where() (now, next string) {
	w.T.Helper()
	for _, d := range harness.AskAt[*kmsg.DescribeLogDirsResponse](w.World, 1, kmsg.NewPtrDescribeLogDirsRequest()).Dirs {
		for _, topic := range d.Topics {
			for _, p := range topic.Partitions {
				switch {
				case topic.Topic != "t":
				case p.IsFuture:
					next = filepath.Base(d.Dir)
				default:
					now = filepath.Base(d.Dir)
				}
			}
		}
	}
	return now, next
}

func (w *disks) awaitIn(dir string) {
	w.T.Helper()
	w.Await("the end of the move to "+dir, func() bool {
		now, next := w.where()
		return now == dir && next == ""
	})
}

// bytes returns the contents of the log in a directory.
func (w *disks) bytes(dir string) (data []byte) {
	w.T.Helper()
	files := check.Glob(w.T, w.Node(1).Data(dir, "t-0", "*.log"))
	slices.Sort(files)
	for _, file := range files {
		b := check.ReadFile(w.T, file)
		data = append(data, b...)
	}
	return data
}

// A replica moves between disks and back under load. Its node is killed during a move, and resumes
// it. No acknowledged record is lost, and the copied bytes are identical.
func TestMoveBetweenDirectories(t *testing.T) {
	t.Parallel()
	w := startDisks(t)
	// At this rate the move needs over 80 seconds, so the kill interrupts it. The broker has
	// applied the config once it has created the topic.
	setBroker(w.World, "1", moveRate+"=1")
	w.CreateOn("t", []int32{1})
	w.order("a")
	w.awaitIn("a")
	produceLarge(w.World, "t", 8*mib/(64<<10))

	w.order("b")
	load := clustertest.StartLoad(w.World, "t", clustertest.LoadConfig{Sync: true, Pause: time.Millisecond, Padding: 2000})
	underWay := func(when string) {
		t.Helper()
		if now, next := w.where(); now != "a" || next != "b" {
			t.Fatalf("%s the log is in %q and on its way to %q", when, now, next)
		}
	}
	underWay("before the kill")
	w.Node(1).Kill()
	w.Node(1).Restart()
	underWay("after the kill")
	setBroker(w.World, "1", moveRate)
	w.awaitIn("b")
	before := w.bytes("b")
	w.order("a")
	w.awaitIn("a")
	if after := w.bytes("a"); !bytes.HasPrefix(after, before) {
		t.Errorf("%d bytes that were in the other directory are not the same %d here", len(before), len(after))
	}
	acked := load.Stop()
	if len(acked) == 0 {
		t.Fatal("nothing was acknowledged")
	}
	got := w.Consume("t", int(w.Count("t")))
	for _, value := range acked {
		if _, ok := slices.BinarySearch(got, value); !ok {
			t.Errorf("record %.9s was acknowledged and is lost", value)
		}
	}
	if names, err := filepath.Glob(w.Node(1).Data("*", "t-0.*-stray")); err != nil || len(names) > 0 {
		t.Errorf("left aside: %q, %v", names, err)
	}
}

func TestUnreportedDirectoryFailureStopsBroker(t *testing.T) {
	t.Parallel()
	w := start(t, "log.dirs=$NODE/data/a,$NODE/data/b", "log.dir.failure.timeout.ms=200", "replica.high.watermark.checkpoint.interval.ms=100")
	w.CreateOn("t", []int32{1})
	w.Produce("t", "a")
	w.Node(2).Kill()
	w.Node(3).Kill()
	check.NoError(t, os.Rename(w.Node(1).Data("b"), w.Node(1).Data("gone")))
	w.Logged(w.Node(1), "within log.dir.failure.timeout.ms")
	w.Node(1).Kill()
}
