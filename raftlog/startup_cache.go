package raftlog

import (
	"sync"

	"github.com/hashicorp/raft"
)

// startupCacheBytes bounds the size of a startupCache.
const startupCacheBytes = 16 << 20

// startupCache keeps the entries that the library reads at startup to find membership changes. The
// library reads them again to apply them, and decoding them takes most of the startup time.
type startupCache struct {
	mu   sync.Mutex
	logs map[uint64]raft.Log
	size int
}

func (e *startupCache) reset() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.logs, e.size = nil, 0
}

func (e *startupCache) keep(log raft.Log) {
	e.mu.Lock()
	defer e.mu.Unlock()
	size := len(log.Data) + 100
	if e.size+size > startupCacheBytes {
		return
	}
	if e.logs == nil {
		e.logs = make(map[uint64]raft.Log)
	}
	e.logs[log.Index] = log
	e.size += size
}

// take removes an entry from the cache and returns it. The state machine may modify its bytes, so
// it is returned only once.
func (e *startupCache) take(index uint64) (raft.Log, bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	log, ok := e.logs[index]
	if ok {
		delete(e.logs, index)
		e.size -= len(log.Data) + 100
	}
	if len(e.logs) == 0 {
		e.logs = nil
	}
	return log, ok
}
