//go:build integration

package harness

import (
	"fmt"
	"hash/fnv"
	"io/fs"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/nodelog"
)

// watchLog makes the warnings of the node's next process fail the test, if it runs the binary under test.
func (n *Node) watchLog() {
	if n.watched == nil {
		n.watched = nodelog.New(n.logPath())
		n.watchLogDuring(n.t)
	}
	if slices.Contains(n.command, kafkaMainClass) {
		// Kafka starts seconds later than klamm, and keeps the session of a broker that has restarted for longer.
		nodelog.Expect(n.t, "failed to fetch metadata; retrying", "not registered yet; retrying")
	}
	if n.filesAtStop != 0 && n.filesAtStop != n.digestFiles() {
		nodelog.Fault(n.t) // The test has changed the files of the stopped node.
	}
	n.filesAtStop = 0
	n.watched.BeginProcess(slices.Contains(n.command, Binary(n.t)))
}

// watchLogDuring makes a test that uses the node responsible for the node's warnings.
func (n *Node) watchLogDuring(t testing.TB) {
	n.watched.Watch(t)
	nodelog.Expect(t, "slow controller event") // A busy test machine can preempt any event for that long.
}

// declareSignal tells package nodelog which nodes may warn after a signal.
func (n *Node) declareSignal(s syscall.Signal) {
	switch s {
	case syscall.SIGTERM, syscall.SIGINT:
		nodelog.FaultExcept(n.t, n.watched)
	case syscall.SIGKILL, syscall.SIGSTOP:
		nodelog.Fault(n.t)
	}
}

// AwaitNoWrites waits until none of the node's files changes for some time.
func (n *Node) AwaitNoWrites(quiet time.Duration) {
	n.t.Helper()
	digest, since := n.digestFiles(), time.Now()
	check.Eventually(n.t, 10*quiet, "the node writes nothing", func() bool {
		if now := n.digestFiles(); now != digest {
			digest, since = now, time.Now()
		}
		return time.Since(since) > quiet
	})
}

// digestFiles returns a hash of the names, sizes and modification times in the node's subdirectories. That
// leaves out its configuration and its log.
func (n *Node) digestFiles() uint64 {
	digest := fnv.New64()
	// An error is part of the digest, so the walk does not fail.
	_ = filepath.WalkDir(n.dir, func(path string, entry fs.DirEntry, err error) error {
		var info fs.FileInfo
		if err == nil {
			info, err = entry.Info()
		}
		switch {
		case err != nil:
			fmt.Fprintln(digest, path, err)
		case path != n.dir && (entry.IsDir() || filepath.Dir(path) != n.dir):
			fmt.Fprintln(digest, path, info.Mode(), info.Size(), info.ModTime().UnixNano())
		}
		return nil
	})
	return digest.Sum64()
}
