package storage

import (
	"strings"
	"sync"

	"github.com/klamm/klamm/protocol"
)

// nameLocks lets one caller at a time change which log a partition name has. Each name has its own
// lock, because its holder waits for the disk. Names that differ only in case share a lock, because they may
// share a directory. The zero value is ready for use.
type nameLocks struct {
	// all is read-locked by each holder of a name, so that Store.Close can exclude them.
	all sync.RWMutex

	mu sync.Mutex // a leaf
	// held has a channel for each locked name, which is closed when it is unlocked.
	held map[protocol.TopicPartition]chan struct{}
}

// lock takes all names at once, so that callers with several names cannot deadlock.
func (n *nameLocks) lock(tps ...protocol.TopicPartition) {
	n.all.RLock()
	n.mu.Lock()
	defer n.mu.Unlock()
	for unlocked := n.firstHeldLocked(tps); unlocked != nil; unlocked = n.firstHeldLocked(tps) {
		n.mu.Unlock()
		<-unlocked
		n.mu.Lock()
	}
	if n.held == nil {
		n.held = map[protocol.TopicPartition]chan struct{}{}
	}
	for _, tp := range tps {
		n.held[lockName(tp)] = make(chan struct{})
	}
}

// firstHeldLocked returns the channel of the first name that is locked, or nil.
func (n *nameLocks) firstHeldLocked(tps []protocol.TopicPartition) chan struct{} {
	for _, tp := range tps {
		if unlocked := n.held[lockName(tp)]; unlocked != nil {
			return unlocked
		}
	}
	return nil
}

func (n *nameLocks) unlock(tps ...protocol.TopicPartition) {
	defer n.all.RUnlock()
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, tp := range tps {
		// Two of the partitions may share a name.
		if unlocked := n.held[lockName(tp)]; unlocked != nil {
			close(unlocked)
			delete(n.held, lockName(tp))
		}
	}
}

func lockName(tp protocol.TopicPartition) protocol.TopicPartition {
	tp.Topic = strings.ToLower(tp.Topic)
	return tp
}
