package fetch

import (
	"time"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/protocol"
)

// watchedParts are the partitions of a follower's session on which it is caught up. Fetches skip
// them until a watch wakes, so their cost depends on the changed partitions alone. The session's mu
// guards these fields.
type watchedParts struct {
	watcher      *replica.Watcher // nil in a consumer's session
	replicaEpoch protocol.BrokerEpoch
	ring         sessionPartition // the longest watched first
	count        int
	swept        time.Time
	ended        bool // the session is closed, and starts no more watches
}

// sweepInterval limits how long a partition is skipped. That catches changes which wake no watch,
// such as retention moving the log start offset.
const sweepInterval = 30 * time.Second

func (q *watchedParts) init(run *fetchRun, now time.Time) {
	q.ring.prev, q.ring.next = &q.ring, &q.ring
	q.swept, q.replicaEpoch = now, run.replicaEpoch
	if run.follower {
		q.watcher = replica.NewWatcher(run.replica)
	}
}

// unwatchLocked makes the next fetches read a partition again.
func (s *fetchSession) unwatchLocked(p *sessionPartition) {
	if !p.watched {
		return
	}
	p.watch.End()
	p.watched = false
	s.count--
	s.unlinkLocked(p)
	s.linkLastLocked(p)
}

// refreshWatchesLocked begins a fetch. It ends the watches that were woken, and a share of the
// oldest ones. It ends all of them if the follower's identity has changed.
func (s *fetchSession) refreshWatchesLocked(run *fetchRun) {
	if s.watcher == nil {
		return
	}
	s.wokenLocked()
	n := s.count
	if s.replicaEpoch == run.replicaEpoch && run.replica == s.watcher.Replica() {
		n = int(int64(s.count) * int64(min(run.received.Sub(s.swept), sweepInterval)) / int64(sweepInterval))
	}
	if n > 0 || s.count == 0 {
		s.swept, s.replicaEpoch = run.received, run.replicaEpoch
		for ; n > 0 && s.count > 0; n-- {
			s.unwatchLocked(s.ring.next)
		}
	}
	s.watcher.Seen(run.received)
}

// wokenLocked ends the watches that were woken, and returns their partitions.
func (s *fetchSession) wokenLocked() (woken []*sessionPartition) {
	for _, w := range s.watcher.Woken() {
		if p := w.Owner.(*sessionPartition); p.watched {
			s.unwatchLocked(p)
			woken = append(woken, p)
		}
	}
	return woken
}

// watchIdleLocked starts watching the idle partitions of a fetch.
func (s *fetchSession) watchIdleLocked(run *fetchRun) {
	if s.watcher == nil || s.ended || s.watcher.Replica() != run.replica {
		return
	}
	for i := range run.items {
		if it := &run.items[i]; it.idle() && run.watch(it) {
			it.watched = true
		}
	}
}

// idle reports whether the follower has received everything about a partition.
func (it *fetchItem) idle() bool {
	f, p := &it.fetched, it.cached
	return it.partition != nil && it.err == nil && it.size == 0 && !f.Diverges && !p.watched && p.next != nil &&
		f.HighWatermark == p.highWatermark && f.LogStartOffset == p.logStartOffset && !it.followerIsBehind() && it.params == p.params
}

// followerIsBehind reports whether the request has an older high watermark or log start offset than
// the leader. They may have been sent before, because a follower discards a response after its
// leader epoch has changed.
func (it *fetchItem) followerIsBehind() bool {
	return it.err == nil &&
		(it.params.highWatermark < it.fetched.HighWatermark || it.params.logStartOffset < it.fetched.LogStartOffset)
}

// watch starts watching a partition, unless it has changed.
func (run *fetchRun) watch(it *fetchItem) bool {
	s, p := run.session, it.cached
	p.watch.Owner = p
	if !p.watch.Begin(s.watcher, it.partition, run.request(it, 0, false), it.fetched) {
		return false
	}
	p.watched = true
	s.count++
	s.unlinkLocked(p)
	p.prev, p.next = s.ring.prev, &s.ring
	p.prev.next, p.next.prev = p, p
	return true
}

// watching reports whether the fetch may have watched partitions besides its items.
func (run *fetchRun) watching() bool { return run.session != nil && run.session.watcher != nil }

// watchIdle replaces the idle items of a fetch with watches, before it parks.
func (run *fetchRun) watchIdle() {
	if !run.watching() {
		return
	}
	s := run.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.epoch != run.sessionEpoch {
		return // a later request has taken over the session
	}
	s.watchIdleLocked(run)
	left := run.items[:0]
	for i := range run.items {
		if !run.items[i].watched {
			left = append(left, run.items[i])
		}
	}
	clear(run.items[len(left):])
	run.items = left
}

// addWoken adds the partitions whose watches were woken to a parked fetch, and reports whether
// there were any.
func (run *fetchRun) addWoken() bool {
	if !run.watching() {
		return false
	}
	s := run.session
	s.mu.Lock()
	first := len(run.items)
	if s.epoch == run.sessionEpoch {
		for _, p := range s.wokenLocked() {
			run.items = append(run.items, fetchItem{key: p.key, params: p.params, name: p.name, cached: p})
		}
	}
	s.mu.Unlock()
	run.h.resolve(run, first)
	return len(run.items) > first
}

// stopWatching ends the watches of a closed session, which may be nil. It waits for appends in
// progress.
func (s *fetchSession) stopWatching() {
	if s == nil || s.watcher == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended = true
	for s.count > 0 {
		s.unwatchLocked(s.ring.next)
	}
}
