//go:build integration

package harness

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/linux"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/integration/internal/strace"
	"github.com/klamm/klamm/storage/vfs"
)

// Segments returns the paths of a replica's log files, in order.
func (n *Node) Segments(topic string, partition int32) []string {
	n.t.Helper()
	paths := check.Glob(n.t, filepath.Join(n.Data()+"*", fmt.Sprint(topic, "-", partition), "*.log"))
	return paths
}

// FlipBit inverts the lowest bit of a byte in one of the node's files. A negative position
// counts from the end.
func (n *Node) FlipBit(path string, position int64) {
	n.t.Helper()
	nodelog.Fault(n.t)
	data := check.ReadFile(n.t, path)
	if position < 0 {
		position += int64(len(data))
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	check.NoError(n.t, err)
	_, err = f.WriteAt([]byte{data[position] ^ 1}, position)
	check.NoError(n.t, errors.Join(err, f.Close()))
}

// MountVolume puts each log directory of a stopped node on a volume of its own. It skips the
// test without root.
func (n *Node) MountVolume(bytes int64) {
	n.t.Helper()
	nodelog.Expect(n.t, "log directory is short of space") // The volume may be smaller than the reserve.
	for _, dir := range n.LogDirs() {
		old := filepath.Join(n.dir, "unmounted-"+filepath.Base(dir))
		check.NoError(n.t, errors.Join(os.MkdirAll(dir, 0o755), os.Rename(dir, old), os.Mkdir(dir, 0o755)))
		if err := linux.MountTmpfs(dir, fmt.Sprint("size=", bytes)); err != nil {
			check.SkipUnavailable(n.t, "only root may mount a volume: %v", err)
		}
		n.t.Cleanup(func() {
			n.Kill()
			check.NoError(n.t, syscall.Unmount(dir, 0))
		})
		check.NoError(n.t, os.CopyFS(dir, os.DirFS(old)))
	}
}

// Fill takes all but some bytes of each volume from MountVolume, until free is called.
func (n *Node) Fill(leave int64) (free func()) {
	n.t.Helper()
	nodelog.Fault(n.t)
	for _, dir := range n.LogDirs() {
		_, usable, err := vfs.Space(vfs.OS(), dir)
		check.NoError(n.t, err)
		if err := os.WriteFile(filepath.Join(dir, "filler"), make([]byte, usable-leave), 0o644); !errors.Is(err, syscall.ENOSPC) {
			check.NoError(n.t, err)
		}
	}
	return func() {
		for _, dir := range n.LogDirs() {
			check.NoError(n.t, os.Remove(filepath.Join(dir, "filler")))
		}
	}
}

// BreakSyncs injects a fault, in strace's syntax, into every sync of some files by a running
// node. Trace returns those syncs so far.
func (w *World) BreakSyncs(n *Node, fault string, paths ...string) (trace func() string) {
	w.T.Helper()
	trace, _ = w.inject(n, "fsync,fdatasync", fault, paths)
	w.Await("a sync to be hit by "+fault, func() bool { return strings.Contains(trace(), "sync(") })
	return trace
}

// HangWrites blocks every write of a running node to some files, until release.
func (w *World) HangWrites(n *Node, paths ...string) (release func()) {
	w.T.Helper()
	_, release = w.inject(n, "pwrite64", "delay_enter=600s", paths)
	w.Await("strace to attach", func() bool { return strace.IsAttached(w.T, n.PID()) })
	return release
}

func (w *World) inject(n *Node, calls, fault string, paths []string) (trace func() string, stop func()) {
	w.T.Helper()
	return strace.Inject(w.T, Need(w.T, "strace", "apt-get install strace"), n.cmd.Process.Pid, strace.Fault{Calls: calls, Effect: fault, Paths: paths})
}

// Exited reports whether the node has exited, even if one of its threads still hangs in a system
// call.
func (n *Node) Exited() bool {
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", n.cmd.Process.Pid)) // missing once it is reaped
	return !n.runs() || strace.ShowsExit(string(stat))
}
