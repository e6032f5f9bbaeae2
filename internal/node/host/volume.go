package host

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
	"github.com/klamm/klamm/telemetry"
)

// volumeInterval is the time between two measurements of the metadata volume.
const volumeInterval = time.Second

// Volume is the latest measurement of the file system that holds the metadata log. It stays
// empty if that is a log directory of a broker, which the store watches.
type Volume struct{ latest atomic.Pointer[space] }

// space is in bytes.
type space struct{ total, free int64 }

// WatchVolume keeps n.Volume up to date until ctx ends.
func (n *Node) WatchVolume(ctx context.Context) error {
	dirs := n.Config.Dirs
	if n.Config.Node.IsBroker && slices.Contains(dirs.Log, dirs.Metadata) {
		<-ctx.Done()
		return nil
	}
	for {
		// The ballast logs the error of a volume that cannot be measured.
		if total, free, err := vfs.Space(vfs.OS(), dirs.Metadata); err == nil && total > 0 {
			n.Volume.latest.Store(&space{total, free})
		}
		if !wait.Tick(ctx, volumeInterval) {
			return nil
		}
	}
}

// volumeProblems reports a metadata volume that is running out of space.
func (n *Node) volumeProblems() []problem.Problem {
	v := n.Volume.latest.Load()
	if v == nil {
		return nil
	}
	kind, state := problem.DiskShort, "short of space"
	if !storage.HasSpace(v.total, v.free) {
		kind, state = problem.DiskFull, "almost full"
	} else if v.free >= v.total/8 {
		return nil
	}
	id := n.Config.Node.ID
	return []problem.Problem{problem.New(kind, "metadata directory %s of node %d is %s, with %d of %d bytes free; free space or enlarge the volume, because the node stops if it cannot write metadata",
		n.Config.Dirs.Metadata, id, state, v.free, v.total).OnNode(int32(id))}
}

// EmitVolume emits the size of the metadata volume. A node without a broker also emits its problems.
func (n *Node) EmitVolume(emit telemetry.Emit) {
	if v := n.Volume.latest.Load(); v != nil {
		emit(DirSize, float64(v.total), "logDirectory", n.Config.Dirs.Metadata)
		emit(DirFree, float64(v.free), "logDirectory", n.Config.Dirs.Metadata)
	}
	if !n.Config.Node.IsBroker {
		EmitProblems(emit, n.NodeProblems())
	}
}
