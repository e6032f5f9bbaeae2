package sim

import (
	"fmt"
	"maps"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// secondDir is the other log directory of a broker with mix.twoDirs.
const secondDir = "/data2"

// logDirs returns the node's log directories, which share its disk.
func (n *node) logDirs() []string {
	if n.broker && n.w.mix.twoDirs {
		return []string{root, secondDir}
	}
	return []string{root}
}

// moveReplica asks a broker to put a replica into one of its directories. That starts a move, cancels
// one, or names the directory of a replica that the broker does not have yet.
func (l *load) moveReplica() {
	w := l.w
	t, ok := l.anyPartition(false)
	if !ok {
		return
	}
	n := w.node(t.partition.Replicas[w.rng.IntN(len(t.partition.Replicas))])
	if w.rng.IntN(10) == 0 {
		n = l.anyBroker()
	}
	dir := n.logDirs()[w.rng.IntN(2)]
	w.tracef("move %s-%d on node %d to %s", t.topic.Name, t.partition.ID, n.id, dir)
	l.ask(n, &kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{{
		Dir: dir, Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: t.topic.Name, Partitions: []int32{t.partition.ID}}},
	}}}, nil)
}

// noteDirectory counts the moves that a broker has completed.
func (c *checks) noteDirectory(l *life, k key, log *storage.Log) {
	if before := l.directories[k]; before != nil && before != log.Dir() {
		c.dirMoves++
	}
	l.directories[k] = log.Dir()
}

// unfinishedMoves returns a broker's future replicas. An injected error can keep a broker from setting aside a log that
// it is no longer assigned. That log and its future replica then wait for the next start.
func (c *checks) unfinishedMoves(n *node) map[protocol.TopicPartition]*storage.Log {
	l := n.running()
	futures := l.store.Futures()
	maps.DeleteFunc(futures, func(tp protocol.TopicPartition, future *storage.Log) bool {
		_, isAssigned := l.repl.Partition(future.TopicID(), tp.Partition)
		return !isAssigned && n.lastRefusingLife == int64(l.number)
	})
	return futures
}

// misplaced requires all moves to have ended, and the controller to know the directory of each replica.
func (c *checks) misplaced(topic *metadata.Topic, p *metadata.Partition) string {
	for i, id := range p.Replicas {
		if futures := c.unfinishedMoves(c.w.node(id)); len(futures) > 0 {
			return fmt.Sprintf("node %d still moves %d replicas", id, len(futures))
		}
		if dir := c.log(id, topic, p.ID).Dir(); p.Directories[i] != dir.ID() {
			return fmt.Sprintf("node %d has %s-%d in %s, and the controller knows the directories %v", id, topic.Name, p.ID, dir.Path(), p.Directories)
		}
	}
	return ""
}
