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

func (n *nameLocks) lock(tp protocol.TopicPartition) {
	tp.Topic = strings.ToLower(tp.Topic)
	n.all.RLock()
	n.mu.Lock()
	defer n.mu.Unlock()
	for n.held[tp] != nil {
		unlocked := n.held[tp]
		n.mu.Unlock()
		<-unlocked
		n.mu.Lock()
	}
	if n.held == nil {
		n.held = map[protocol.TopicPartition]chan struct{}{}
	}
	n.held[tp] = make(chan struct{})
}

func (n *nameLocks) unlock(tp protocol.TopicPartition) {
	tp.Topic = strings.ToLower(tp.Topic)
	defer n.all.RUnlock()
	n.mu.Lock()
	defer n.mu.Unlock()
	close(n.held[tp])
	delete(n.held, tp)
}
