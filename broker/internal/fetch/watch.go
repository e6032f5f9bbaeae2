package fetch

import (
	"time"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/protocol"
)

// watchedParts are the partitions of a session on which its client is caught up. Fetches skip
// them until a watch wakes, so their cost depends on the changed partitions alone. The session's mu
// guards these fields.
type watchedParts struct {
	watcher *replica.Watcher
	// parked is the waiter of the session's current fetch while that is parked, or nil.
	parked *replica.Waiter
	// authorizedAt is the metadata offset at which a consumer's watched partitions were authorized.
	authorizedAt int64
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
	q.watcher = replica.NewWatcher(run.replica)
}

// setParkedLocked sets the waiter that the watches wake. It may be nil.
func (q *watchedParts) setParkedLocked(w *replica.Waiter) {
	q.parked = w
	q.watcher.Wake(w)
}

// releaseParkedLocked wakes a parked fetch that has lost its watches.
func (q *watchedParts) releaseParkedLocked() {
	if q.parked != nil {
		q.parked.Wake()
		q.setParkedLocked(nil)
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
// oldest ones. It ends all of them if the client's identity has changed, or a consumer's ACLs may have.
func (s *fetchSession) refreshWatchesLocked(run *fetchRun) {
	s.releaseParkedLocked()
	s.takeWokenLocked(func(*sessionPartition) {})
	n, offset := s.count, s.authorizedAt
	if run.permissions != nil {
		offset = run.h.images.Image().Offset()
	}
	if s.replicaEpoch == run.replicaEpoch && run.replica == s.watcher.Replica() && offset == s.authorizedAt {
		n = int(int64(s.count) * int64(min(run.received.Sub(s.swept), sweepInterval)) / int64(sweepInterval))
	}
	if n > 0 || s.count == 0 {
		s.swept, s.replicaEpoch = run.received, run.replicaEpoch
		for ; n > 0 && s.count > 0; n-- {
			s.unwatchLocked(s.ring.next)
		}
	}
	s.authorizedAt = offset
	s.watcher.Seen(run.received)
}

// takeWokenLocked ends the watches that were woken, and passes their partitions to each.
func (s *fetchSession) takeWokenLocked(each func(*sessionPartition)) {
	var few [FewPartitions]*replica.Watch
	for _, w := range s.watcher.AppendWoken(few[:0]) {
		if p := w.Owner.(*sessionPartition); p.watched {
			s.unwatchLocked(p)
			each(p)
		}
	}
}

// watchIdleLocked starts watching the idle partitions of a fetch.
func (s *fetchSession) watchIdleLocked(run *fetchRun) {
	if s.ended || run.mayRedirect() || s.watcher.Replica() != run.replica {
		return
	}
	for i := range run.items {
		if it := &run.items[i]; it.idle() && !(run.follower && it.followerIsBehind()) && run.watch(it) {
			it.watched = true
		}
	}
}

// idle reports whether the client has received everything about a partition.
func (it *fetchItem) idle() bool {
	f, p := &it.fetched, it.cached
	return it.partition != nil && it.err == nil && it.size == 0 && !f.Diverges && !p.watched && p.next != nil &&
		f.HighWatermark == p.highWatermark && f.LogStartOffset == p.logStartOffset && it.params == p.params
}

// followerIsBehind reports whether the request has an older high watermark or log start offset than
// the leader. They may have been sent before, because a follower discards a response after its
// leader epoch has changed.
func (it *fetchItem) followerIsBehind() bool {
	return it.err == nil &&
		(it.params.highWatermark < it.fetched.HighWatermark || it.params.logStartOffset < it.fetched.LogStartOffset)
}

// hasUnsentLogStart reports whether the follower lacks a log start offset that its session has not
// sent yet. One that was sent does not count, because a follower may be unable to apply it. The
// caller holds the session's mu.
func (it *fetchItem) hasUnsentLogStart() bool {
	return it.logStartOffset() > max(it.params.logStartOffset, it.cached.logStartOffset, 0)
}

// watch starts watching a partition, unless it has changed.
func (run *fetchRun) watch(it *fetchItem) bool {
	s, p := run.session, it.cached
	p.watch.Owner = p
	if !p.watch.Begin(s.watcher, it.partition, run.request(it, 0, false), it.fetched) {
		return false
	}
	p.watched, p.name = true, it.name
	s.count++
	s.unlinkLocked(p)
	p.prev, p.next = s.ring.prev, &s.ring
	p.prev.next, p.next.prev = p, p
	return true
}

// watchIdle replaces the idle items of a fetch with watches, before it parks. It returns false if the
// session has ended, or a later request has taken it over.
func (run *fetchRun) watchIdle() bool {
	s := run.session
	if s == nil {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.epoch != run.sessionEpoch || s.ended {
		return false
	}
	s.watchIdleLocked(run)
	s.setParkedLocked(run.waiter)
	n := 0
	for i := range run.items {
		if run.follower && run.items[i].hasUnsentLogStart() {
			run.behind = true // DeleteRecords may be waiting for this follower
		}
		if !run.items[i].watched {
			run.items[n] = run.items[i]
			n++
		}
	}
	clear(run.items[n:])
	run.items = run.items[:n]
	return true
}

// addWoken adds the partitions whose watches were woken to a fetch that was parked. It does not
// look them up again, because a deletion wakes a watch before the image shows it.
func (run *fetchRun) addWoken() {
	s := run.session
	if s == nil {
		return
	}
	s.mu.Lock()
	if s.epoch == run.sessionEpoch {
		s.setParkedLocked(nil)
		s.takeWokenLocked(func(p *sessionPartition) {
			run.items = append(run.items, fetchItem{key: p.key, params: p.params, name: p.name, cached: p, partition: p.watch.Partition()})
		})
	}
	s.mu.Unlock()
}

// stopWatching ends the watches of a closed session, which may be nil. It waits for appends in
// progress.
func (s *fetchSession) stopWatching() {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended = true
	s.releaseParkedLocked()
	for s.count > 0 {
		s.unwatchLocked(s.ring.next)
	}
}
