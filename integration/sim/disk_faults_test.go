package sim

import (
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// failDisk fails one of the next operations of a kind in a broker's log directory. Without a kind, the whole directory fails. The
// metadata log is spared, because the driver itself appends to it. Later the broker is restarted, and its disk works.
func (w *world) failDisk(kind string) {
	n := w.load.anyBroker()
	l, dirs := n.inspectable(), n.logDirs()
	if l == nil || l.mayFailDisk {
		return
	}
	l.mayFailDisk = true
	dir, spared := dirs[w.rng.IntN(len(dirs))], w.rng.IntN(8)
	l.faultyDir = dir
	n.fs.SetHook(func(op vfs.Op) error {
		isInDir := strings.HasPrefix(op.Path, dir+"/") && !strings.HasPrefix(op.Path, metadataDir)
		if !isInDir || (kind != "" && (op.Kind != kind || l.hasDiskFailed())) {
			return nil
		}
		if spared--; spared >= 0 {
			return nil
		}
		n.lastFailedLife.Store(int64(l.number))
		w.tracef("node %d fails to %s %s", n.id, op.Kind, op.Path)
		return syscall.EIO
	})
	w.after(time.Second+w.outage(), "", func() { w.repairDisk(l) })
}

// repairDisk ends a fault of failDisk. If an operation has failed, it restarts the broker, as its operator would.
func (w *world) repairDisk(l *life) {
	n := l.n
	if n.running() != l {
		return
	}
	if !l.hasDiskFailed() {
		n.fs.SetHook(nil)
		l.mayFailDisk = false
		return
	}
	if w.rng.IntN(2) == 0 {
		n.kill(nil)
	} else {
		n.shutDown()
	}
	w.after(w.outage(), "", func() { w.comeBack(n) })
}

// noteStaleCopies finds the partitions that a life leaves in two log directories, because the test failed one of the
// directories in the last step of a move.
func (n *node) noteStaleCopies(l *life) {
	if !l.hasDiskFailed() || l.store == nil {
		return
	}
	for tp, log := range l.store.Logs() {
		var dirs []string
		for _, dir := range n.logDirs() {
			if _, err := n.fs.Stat(filepath.Join(dir, tp.String())); err == nil {
				dirs = append(dirs, dir)
			}
		}
		if i := slices.IndexFunc(dirs, func(dir string) bool { return l.hasFaultIn(dir) && dir != log.Dir().Path() }); i >= 0 {
			n.staleCopies[tp] = filepath.Join(dirs[i], tp.String())
		}
	}
}

// removeStaleCopies follows the broker's advice for a partition whose log was truncated after it had left a stale copy. The
// stale copy then has records that the log lacks, so the broker leaves the choice to its operator.
func (n *node) removeStaleCopies(store *storage.Store) {
	defer n.w.interruptions.suspend()() // The broker's goroutine acts as the operator.
	for tp, path := range n.staleCopies {
		if store.Unopened(tp) {
			n.w.tracef("the operator removes %s on node %d", path, n.id)
			n.must(n.fs.RemoveAll(path))
			n.must(n.fs.SyncDir(filepath.Dir(path)))
			delete(n.ends, tp)
		}
	}
	clear(n.staleCopies)
}

// The other faults of a disk need a node that is down, except for fill.

func (n *node) must(err error) {
	if err != nil {
		n.w.failf("disk of node %d: %v", n.id, err)
	}
}

// wipe replaces the disk with a newly formatted one.
func (n *node) wipe() {
	n.disks++
	n.fs, n.ends, n.known, n.volume = vfs.NewMem(), nil, 0, 0
	n.must(n.format())
}

func partitionDir(tp protocol.TopicPartition) string { return filepath.Join(root, tp.String()) }

// removeDirectory deletes a partition's directory.
func (n *node) removeDirectory(tp protocol.TopicPartition) {
	n.ends = nil
	n.must(n.fs.RemoveAll(partitionDir(tp)))
	n.must(n.fs.SyncDir(root))
}

// storedBatch is a batch in a segment file.
type storedBatch struct {
	path     string
	position int
	batch.Batch
}

// intactBatches reads a partition's segment files without the product's help.
func (n *node) intactBatches(tp protocol.TopicPartition) []storedBatch {
	return n.intactBatchesIn(partitionDir(tp))
}

func (n *node) intactBatchesIn(dir string) (intact []storedBatch) {
	entries, _ := n.fs.ReadDir(dir) // it may be gone
	for _, e := range entries {
		if !strings.HasSuffix(e.Name, ".log") {
			continue
		}
		path := filepath.Join(dir, e.Name)
		data, err := vfs.ReadFile(n.fs, path)
		n.must(err)
		for at := 0; at < len(data); {
			if b, _, err := batch.Next(data[at:]); err == nil && b.CheckCRC() == nil {
				intact, at = append(intact, storedBatch{path, at, b}), at+len(b)
			} else {
				at++
			}
		}
	}
	return intact
}

// changeByte inverts a byte that a batch's CRC covers. It prefers the first and the last
// batch, where recovery has the least to go by.
func (n *node) changeByte(tp protocol.TopicPartition) {
	batches, rng := n.intactBatches(tp), n.w.rng
	if len(batches) == 0 {
		return
	}
	n.ends = nil
	n.changeByteOf(batches[[]int{0, len(batches) - 1, rng.IntN(len(batches))}[rng.IntN(3)]])
}

func (n *node) changeByteOf(b storedBatch) {
	const crcStart = 21
	at := crcStart + n.w.rng.IntN(len(b.Batch)-crcStart)
	n.w.tracef("byte %d of the batch at offset %d changes on node %d", at, b.BaseOffset(), n.id)
	n.write(b.path, n.fs.OpenWrite, []byte{^b.Batch[at]}, b.position+at)
}

func (n *node) write(path string, open func(string) (vfs.File, error), data []byte, position int) {
	f, err := open(path)
	if n.must(err); err != nil {
		return
	}
	_, err = f.WriteAt(data, int64(position))
	n.must(err)
	n.must(f.Sync())
	n.must(f.Close())
}

const (
	filler     = "/filler"
	volumeSize = 4 << 20
	// reservedBytes is the part of a volume that producers may not use.
	reservedBytes = volumeSize / 20
	// maxSmallBatch exceeds the size of a transactional producer's batches.
	maxSmallBatch = 1 << 10
)

// fill leaves so little of the volume that only the metadata log can grow.
func (n *node) fill() { n.fillUpTo(volumeSize / 50) }

func (n *node) fillUpTo(left int64) {
	n.volume, n.filled = volumeSize, time.Now()
	n.fs.SetVolume(n.volume)
	if _, free, _ := n.fs.Space(root); free > left {
		n.write(filler, n.fs.Create, make([]byte, free-left), 0)
		n.must(n.fs.SyncDir("/"))
	}
}

func (n *node) freeSpace() {
	n.must(n.fs.RemoveAll(filler))
	n.must(n.fs.SyncDir("/"))
}
