package storage

import (
	"context"

	"github.com/klamm/klamm/storage/vfs"
)

// With three replicas two thirds of what a broker writes are copies that nobody
// reads. Where they come in bulk, to a follower of a busy partition or one that catches
// up, they push out of the page cache what consumers do read, and pile up as dirty
// pages in front of every sync. So those are written out as they come and evicted.
// It is advice to the kernel, and makes nothing durable.
const (
	// bulkAppend is the size from which a follower's append counts. Smaller ones are of
	// producers that wait for each, and would feel the disk's work.
	bulkAppend = 256 << 10
	// writeStep is how many bytes are written out at a time. The logs of a move grow evenly, so larger steps
	// would fill the disk's queue at once. An append to any log whose last page is then being written would wait.
	writeStep = 1 << 20
	// evictStep is how many bytes must have come since the last read before any are evicted.
	evictStep = 8 << 20
	// keptTail is how much of a log's end stays at least: for the consumers that come
	// when it leads, and since only what has reached the disk can be evicted.
	keptTail = 2 * evictStep
	// evictQueue bounds the logs that wait for an eviction. One that finds no place
	// loses nothing: its next eviction covers the same bytes.
	evictQueue = 64
)

// noteCopiedLocked counts a follower's append, and asks for an eviction at each writeStep that has
// come in bulk since the log was last read.
func (l *Log) noteCopiedLocked(bytes int) {
	if bytes < bulkAppend || l.opts.EvictSoon == nil {
		return
	}
	before := l.unread
	l.unread += int64(bytes)
	if before > 0 && l.unread/writeStep > before/writeStep {
		l.opts.EvictSoon(l)
	}
}

// evict starts to write out the active segment, and takes all but its tail out of the
// page cache. It holds syncing, lest a truncation takes it for a reader and copies the file.
func (l *Log) evict() error {
	l.syncing.Lock()
	defer l.syncing.Unlock()
	l.mu.Lock()
	if l.usableLocked() != nil || l.activeLocked().File == nil {
		l.mu.Unlock()
		return nil // closed or rolled since it was asked for
	}
	s := l.activeLocked()
	file, end := s.File, s.Size-s.Size%writeStep // no page that is still appended to
	var evicted int64
	if l.unread >= evictStep {
		evicted = max(0, end-keptTail)
	}
	file.Retain()
	l.mu.Unlock()
	defer file.Release()
	return file.Advise(func(cached vfs.Cached) error {
		if err := cached.WriteOut(end); err != nil {
			return err
		}
		return cached.Evict(evicted)
	})
}

// evictSoon leaves a log to runEvictions. It is called under the log's lock.
func (s *Store) evictSoon(l *Log) {
	if !s.cfg.EvictCopies {
		return
	}
	select {
	case s.toEvict <- l:
	default:
	}
}

// runEvictions evicts until ctx ends. A disk that fails is found by the next sync, and
// a system that takes no advice says so each time, so one warning does.
func (s *Store) runEvictions(ctx context.Context) {
	report := s.log.Warn
	for {
		select {
		case <-ctx.Done():
			return
		case l := <-s.toEvict:
			if err := l.evict(); err != nil {
				report().Err(err).Str("path", l.Path()).Msg("cannot evict a follower's log from the page cache")
				report = s.log.Debug
			}
		}
	}
}
