package sim

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// damageFiles stops a broker, and damages one of its replicas. Any broker can lose files that are derived from the
// records. Only the victim of a run with mix.diskFaults loses records.
func (r *diskErrorRun) damageFiles() {
	n := r.anyFaultyBroker()
	if l := n.running(); l == nil || l.isStopping {
		return
	}
	r.stopAndThen(n, func() {
		t, ok := r.load.anyPartition(false)
		if r.mix.diskFaults && r.rng.IntN(3) > 0 {
			if t, ok = r.load.anySafePartition(); ok {
				r.damageRecords(n, t)
			}
		}
		if ok && r.rng.IntN(3) > 0 {
			r.damageDerivedFiles(n, t)
		}
	})
}

// replicaDir returns the directory of a partition's replica. ok is false unless the node has exactly one.
func (n *node) replicaDir(tp protocol.TopicPartition) (path string, ok bool) {
	var paths []string
	for _, dir := range n.logDirs() {
		if _, err := n.fs.Stat(filepath.Join(dir, tp.String())); err == nil {
			paths = append(paths, filepath.Join(dir, tp.String()))
		}
	}
	if len(paths) != 1 {
		return "", false
	}
	return paths[0], true
}

// damageDerivedFiles removes or changes files that a broker can rebuild from the segments.
func (r *diskErrorRun) damageDerivedFiles(n *node, t target) {
	dir, ok := n.replicaDir(t.name())
	if !ok {
		return
	}
	suffixes := []string{".index", ".timeindex"}
	if safeForClients(t.topic.Name) && !r.mix.tiered { // Other logs lack the records from which these are derived.
		suffixes = append(suffixes, ".snapshot", "leader-epoch-checkpoint")
	}
	entries, err := n.fs.ReadDir(dir)
	n.must(err)
	for _, e := range entries {
		isDerived := slices.ContainsFunc(suffixes, func(suffix string) bool { return strings.HasSuffix(e.Name, suffix) })
		if !isDerived || r.rng.IntN(2) == 0 {
			continue
		}
		path := filepath.Join(dir, e.Name)
		data, err := vfs.ReadFile(n.fs, path)
		n.must(err)
		if len(data) == 0 || r.rng.IntN(2) == 0 {
			r.tracef("%s is removed on node %d", path, n.id)
			n.must(n.fs.Remove(path))
			if n.damaged[t.name()] && strings.HasSuffix(path, "index") {
				n.allowCutAfter(path, t.name())
			}
		} else {
			at := r.rng.IntN(len(data))
			r.tracef("byte %d of %s changes on node %d", at, path, n.id)
			n.write(path, n.fs.OpenWrite, []byte{^data[at]}, at)
		}
		r.check.damagedFiles++
	}
	n.must(n.fs.SyncDir(dir))
}

// allowCutAfter lets recovery cut a log at a gap that follows the segment of a removed index. Above the recovery
// point, such a gap looks like the hole of a power loss.
func (n *node) allowCutAfter(index string, tp protocol.TopicPartition) {
	dir, segment := filepath.Dir(index), strings.TrimSuffix(index, filepath.Ext(index))+".log"
	all := n.intactBatchesIn(dir)
	for i := 1; i < len(all); i++ {
		from, to := all[i-1].NextOffset(), all[i].BaseOffset()
		isGapAfterSegment := all[i-1].path == segment && all[i].path != segment && from < to
		if at, ok := n.ends[tp]; ok && isGapAfterSegment && to > n.recoveryPoint(filepath.Dir(dir), tp) {
			n.ends[tp] = end{at.topic, min(at.offset, from), min(at.synced, from)}
		}
	}
}

// recoveryPoint returns the offset that a log directory's checkpoint has for a partition, or 0.
func (n *node) recoveryPoint(logDir string, tp protocol.TopicPartition) int64 {
	data, _ := vfs.ReadFile(n.fs, filepath.Join(logDir, "recovery-point-offset-checkpoint")) // It may be missing.
	for line := range strings.Lines(string(data)) {
		if value, ok := strings.CutPrefix(line, fmt.Sprintf("%s %d ", tp.Topic, tp.Partition)); ok {
			offset, _ := strconv.ParseInt(strings.TrimSpace(value), 10, 64) // A start also ignores a damaged checkpoint.
			return offset
		}
	}
	return 0
}

// damageRecords changes a byte of a batch, or removes a closed segment. It takes only committed records, of which
// another broker has a copy.
func (r *diskErrorRun) damageRecords(n *node, t target) {
	dir, ok := n.replicaDir(t.name())
	if !ok {
		return
	}
	all, committedEnd := n.intactBatchesIn(dir), r.check.committedEnd(key{t.topic.ID, t.partition.ID})
	committed := slices.DeleteFunc(slices.Clone(all), func(b storedBatch) bool { return b.NextOffset() > committedEnd })
	if len(committed) == 0 {
		return
	}
	last := committed[len(committed)-1]
	b := []storedBatch{last, committed[r.rng.IntN(len(committed))], committed[r.rng.IntN(len(committed))]}[r.rng.IntN(3)]
	if b.path != last.path && r.rng.IntN(3) == 0 {
		r.tracef("%s is removed on node %d", b.path, n.id)
		n.must(n.fs.Remove(b.path))
		n.must(n.fs.SyncDir(dir))
	} else {
		n.changeByteOf(b)
	}
	delete(n.ends, t.name())
	n.damaged[t.name()] = true
	r.check.damagedFiles++
}

// restoreTornTopicIDs follows the advice for a replica whose partition.metadata a power loss has cut short. A start sets
// such a log aside. If an error stops the broker first, the next start cannot tell the cut from damage, and asks an operator.
func (r *diskErrorRun) restoreTornTopicIDs() {
	for _, n := range r.brokers() {
		l := n.running()
		if l == nil || l.store == nil || n.boots == 0 {
			continue
		}
		for topic, p := range r.check.newestImage().PartitionsOn(n.id) {
			tp := protocol.TopicPartition{Topic: topic.Name, Partition: p.ID}
			dir, ok := n.replicaDir(tp)
			if !ok || !l.store.Unopened(tp) {
				continue
			}
			path, whole := filepath.Join(dir, "partition.metadata"), "version: 0\ntopic_id: "+topic.ID.String()
			data, err := vfs.ReadFile(n.fs, path)
			if left := strings.TrimRight(string(data), "\x00"); err == nil && left != whole && strings.HasPrefix(whole, left) {
				r.tracef("an operator restores %s on node %d", path, n.id)
				n.write(path, n.fs.OpenWrite, []byte(whole), 0)
			}
		}
	}
}

// awaitRepairedFiles waits until the damaged replicas have all their records again. It reads the files itself,
// because a read through the log would show the damage to the broker.
func (r *diskErrorRun) awaitRepairedFiles() {
	n := r.node(r.mix.victim)
	unrepaired := func() string {
		for _, tp := range slices.SortedFunc(maps.Keys(n.damaged), protocol.TopicPartition.Compare) {
			if offset, ok := r.firstMissingOffset(n, tp); ok {
				return fmt.Sprintf("node %d lacks an intact batch of %s at offset %d", n.id, tp, offset)
			}
		}
		return ""
	}
	if len(n.damaged) == 0 {
		return
	}
	r.drive(5*time.Minute, func() bool { return r.check.whole() && unrepaired() == "" })
	if why := unrepaired(); why != "" {
		r.failf("five minutes after the last fault, %s", why)
	}
	// A replica that was reassigned can still return from its stray directory, with its damage.
	maps.DeleteFunc(n.damaged, func(tp protocol.TopicPartition, _ bool) bool {
		topic, _ := r.check.newestImage().Topic(tp.Topic)
		return r.check.log(n.id, topic, tp.Partition) != nil && !n.hasStrayOf(tp)
	})
}

func (n *node) hasStrayOf(tp protocol.TopicPartition) bool {
	return slices.ContainsFunc(n.logDirs(), func(dir string) bool {
		strays, err := storage.Strays(n.fs, dir)
		n.must(err)
		return slices.ContainsFunc(strays, func(s storage.Stray) bool { return s.TopicPartition == tp })
	})
}

// firstMissingOffset returns the first offset of a replica that is not in an intact batch of its files.
func (r *diskErrorRun) firstMissingOffset(n *node, tp protocol.TopicPartition) (offset int64, ok bool) {
	topic, _ := r.check.newestImage().Topic(tp.Topic)
	log := r.check.log(n.id, topic, tp.Partition)
	if log == nil {
		return 0, false // The replica was reassigned, or the cluster is not whole.
	}
	for _, b := range n.intactBatchesIn(log.Path()) {
		if b.BaseOffset() != offset {
			return offset, true
		}
		offset = b.NextOffset()
	}
	return offset, offset < log.LEO() || len(log.Damage()) > 0
}
