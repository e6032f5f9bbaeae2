package node

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// startDirs is startWorld with two log directories, a and b, inside the returned directory.
// metadata names the directory of the metadata log.
func startDirs(t *testing.T, metadata string) (w *world, dirs string) {
	t.Helper()
	ports := freePorts(t, 2)
	w = &world{broker: "127.0.0.1:" + ports[0], controller: "127.0.0.1:" + ports[1], ended: make(chan error, 1)}
	dirs = t.TempDir()
	lines := []string{
		"process.roles=broker,controller", "node.id=1",
		"controller.quorum.voters=1@" + w.controller, "controller.listener.names=CONTROLLER",
		"listeners=PLAINTEXT://" + w.broker + ",CONTROLLER://" + w.controller,
		"log.dirs=" + filepath.Join(dirs, "a") + "," + filepath.Join(dirs, "b"),
	}
	if metadata != "a" {
		lines = append(lines, "metadata.log.dir="+filepath.Join(dirs, metadata))
	}
	for _, name := range []string{"a", "b"} {
		if name != metadata {
			meta := storage.MetaProperties{ClusterID: "test", NodeID: 1, DirectoryID: protocol.NewUUID()}
			check(t, storage.Format(vfs.OS(), filepath.Join(dirs, name), meta, time.Now()))
		}
	}
	w.start(t, 1, filepath.Join(dirs, metadata), lines)
	w.awaitPort(t)
	return w, dirs
}

// lose simulates the loss of a directory's volume.
func lose(t *testing.T, dir string) {
	t.Helper()
	check(t, os.Rename(dir, dir+".away"))
}

// awaitRecordedElection waits until the controller has written quorum-state, and has committed a
// record since. It writes that file in the background, and a failure there has its own message.
func (w *world) awaitRecordedElection(t *testing.T, dir string) {
	t.Helper()
	deadline := time.Now().Add(time.Minute)
	await := func(done func() bool) {
		for ; !done(); time.Sleep(5 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatal("the controller does not become active")
			}
		}
	}
	await(func() bool {
		election, ok, err := raftlog.ReadElection(filepath.Join(dir, protocol.MetadataTopic+"-0"))
		return err == nil && ok && election.Leader == 1
	})
	replayer := w.node.replayer.Load()
	before := replayer.Image().Offset()
	await(func() bool { return replayer.Image().Offset() > before })
}

// touch creates a topic, so that the node writes to its directories. The node may stop before it
// responds.
func (w *world) touch(t *testing.T, topic string) {
	t.Helper()
	nc, err := net.Dial("tcp", w.broker)
	if err != nil {
		return
	}
	defer nc.Close()
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version, req.TimeoutMillis = 7, 10_000
	req.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: 2, ReplicationFactor: 1}}
	check(t, nc.SetDeadline(time.Now().Add(time.Minute)))
	if _, err := nc.Write(frame(req.Key(), req.Version, 1, req.AppendTo(nil))); err == nil {
		_, _ = readFrame(nc)
	}
}

// offline returns how many log directories the broker reports as offline.
func (w *world) offline(t *testing.T) (n int) {
	t.Helper()
	req := kmsg.NewPtrDescribeLogDirsRequest()
	req.Version = 4
	for _, dir := range w.request(t, protocol.BrokerListener, req).(*kmsg.DescribeLogDirsResponse).Dirs {
		if protocol.Error(dir.ErrorCode) == protocol.ErrKafkaStorageError {
			n++
		}
	}
	return n
}

// wantEnd waits until the node stops with an error that contains why.
func (w *world) wantEnd(t *testing.T, why string) {
	t.Helper()
	select {
	case err := <-w.ended:
		w.ended <- nil // for the test's cleanup
		if err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("the node ended with %v, want %q", err, why)
		}
	case <-time.After(time.Minute):
		t.Fatal("the node goes on")
	}
}

// A node keeps running when one of two log directories fails, and stops when the last one does.
func TestLastLogDirectoryFails(t *testing.T) {
	w, dirs := startDirs(t, "metadata")
	w.topic(t, "before")
	lose(t, filepath.Join(dirs, "a"))
	for deadline := time.Now().Add(time.Minute); w.offline(t) == 0; {
		w.touch(t, "during"+time.Now().Format("150405.000000"))
		if time.Now().After(deadline) {
			t.Fatal("the node does not notice that the directory is gone")
		}
	}
	w.topic(t, "without") // the node still works
	lose(t, filepath.Join(dirs, "b"))
	w.touch(t, "after")
	w.wantEnd(t, "no log directory is left")
}

// A node stops when the directory of the metadata log fails, even if others are left.
func TestMetadataDirectoryFails(t *testing.T) {
	w, dirs := startDirs(t, "a")
	w.awaitRecordedElection(t, filepath.Join(dirs, "a"))
	lose(t, filepath.Join(dirs, "a"))
	w.touch(t, "t")
	w.wantEnd(t, "it holds the metadata log")
}

// A controller has no broker that watches its directory, so the quorum member notices the failure.
func TestMetadataDirectoryOfAControllerFails(t *testing.T) {
	w := &world{controller: "127.0.0.1:" + freePorts(t, 1)[0], ended: make(chan error, 1)}
	dir := filepath.Join(t.TempDir(), "metadata")
	w.start(t, 1, dir, []string{
		"process.roles=controller", "node.id=1", "log.dirs=" + dir,
		"controller.quorum.voters=1@" + w.controller, "controller.listener.names=CONTROLLER",
		"listeners=CONTROLLER://" + w.controller,
		"metadata.log.segment.ms=1", // the next record needs a new file
	})
	w.awaitRecordedElection(t, dir)
	lose(t, dir)
	w.wantEnd(t, "it holds the metadata log")
}
