package fetch

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// sessionCache holds a broker's fetch sessions. It limits their number, and the partitions in all
// of them.
type sessionCache struct {
	slots      int // max.incremental.fetch.session.cache.slots
	maxWeight  int
	evictAfter time.Duration // a session that is idle for longer can be evicted
	newID      func() int32  // random, positive

	mu     sync.Mutex // a leaf
	byID   map[int32]*fetchSession
	weight int // of all sessions
	// A full cache is asked for a session with every fetch of the clients that have none, so it must not search.
	ofConsumers, ofFollowers sessionOrder
}

// sessionOrder lists sessions by their last use.
type sessionOrder struct{ oldest, newest *fetchSession }

func (o *sessionOrder) push(s *fetchSession) {
	s.older, s.newer = o.newest, nil
	if o.newest == nil {
		o.oldest = s
	} else {
		o.newest.newer = s
	}
	o.newest = s
}

func (o *sessionOrder) remove(s *fetchSession) {
	if s.older == nil {
		o.oldest = s.newer
	} else {
		s.older.newer = s.newer
	}
	if s.newer == nil {
		o.newest = s.older
	} else {
		s.newer.older = s.older
	}
	s.older, s.newer = nil, nil
}

func (c *sessionCache) orderOf(s *fetchSession) *sessionOrder {
	if s.follower {
		return &c.ofFollowers
	}
	return &c.ofConsumers
}

func newSessionCache(slots, maxWeight int, evictAfter time.Duration) *sessionCache {
	return &sessionCache{
		slots: slots, maxWeight: maxWeight, evictAfter: evictAfter, byID: make(map[int32]*fetchSession),
		newID: func() int32 { return rand.Int32N(1<<31-2) + 1 },
	}
}

// begin fills run.items with the partitions to read. An error applies to the whole request.
func (c *sessionCache) begin(run *fetchRun, req *kmsg.FetchRequest, now time.Time) error {
	if req.SessionEpoch == initialFetchEpoch || req.SessionEpoch == finalFetchEpoch {
		// A full fetch ends the session that it names.
		if req.SessionID != noFetchSession {
			c.remove(req.SessionID)
		}
		run.addPartitions(req)
		run.wantsSession = req.SessionEpoch == initialFetchEpoch && req.Version >= 7
		return nil
	}
	s := c.touch(req.SessionID, now)
	if s == nil {
		return protocol.ErrFetchSessionIDNotFound
	}
	before, after, err := s.update(run, req)
	switch {
	case err != nil:
		return err
	case after == 0:
		c.remove(s.id) // nothing is left to fetch; the response names no session
	case after != before && !c.resize(s, after-before):
		c.remove(s.id)
		return protocol.ErrFetchSessionIDNotFound // the client falls back to a full fetch
	}
	return nil
}

// touch returns a session, or nil, and marks it as used.
func (c *sessionCache) touch(id int32, now time.Time) *fetchSession {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.byID[id]
	if s != nil {
		s.lastUsed = now
		c.orderOf(s).remove(s)
		c.orderOf(s).push(s)
	}
	return s
}

func (c *sessionCache) remove(id int32) {
	c.mu.Lock()
	s := c.byID[id]
	c.dropLocked(s)
	c.mu.Unlock()
	s.stopWatching()
}

// finish selects the items for the response and records them in the session. It returns the session
// ID for the response, which is 0 without a session.
func (c *sessionCache) finish(run *fetchRun, now time.Time) (int32, error) {
	switch {
	case run.session != nil:
		return run.session.finish(run)
	case run.wantsSession:
		return c.create(run, now), nil
	}
	return noFetchSession, nil
}

// create makes a session from a full fetch, if there is room.
func (c *sessionCache) create(run *fetchRun, now time.Time) int32 {
	weight := 0
	for i := range run.items {
		weight += run.items[i].key.weight()
	}
	if weight > c.maxWeight {
		return noFetchSession
	}
	var evicted []*fetchSession
	defer func() {
		for _, s := range evicted {
			s.stopWatching()
		}
	}()
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.byID) >= c.slots || c.weight+weight > c.maxWeight {
		s := c.evictLocked(run.follower, now)
		if s == nil {
			return noFetchSession // the client continues with full fetches
		}
		evicted = append(evicted, s)
	}
	id := c.newID()
	for c.byID[id] != nil {
		id = c.newID()
	}
	s := newFetchSession(id, run, now)
	for i := range run.items {
		it := &run.items[i]
		p := s.setLocked(it.key, it.params) // s is not shared yet
		p.name = it.name
		p.recordSentLocked(it)
	}
	c.byID[id], s.charged = s, weight
	c.weight += weight
	c.orderOf(s).push(s)
	return id
}

// evictLocked evicts and returns the least recently used session that has been idle for evictAfter,
// or nil. A follower can also evict a consumer's active session, because brokers fetch many
// partitions permanently. Unlike Kafka, it never evicts an active session for a consumer's larger
// one.
func (c *sessionCache) evictLocked(forFollower bool, now time.Time) *fetchSession {
	var victim *fetchSession
	for _, s := range [...]*fetchSession{c.ofConsumers.oldest, c.ofFollowers.oldest} {
		if s == nil {
			continue
		}
		idle := now.Sub(s.lastUsed) > c.evictAfter
		if !idle && (!forFollower || s.follower) {
			continue
		}
		if victim == nil || s.lastUsed.Before(victim.lastUsed) {
			victim = s
		}
	}
	c.dropLocked(victim)
	return victim
}

// dropLocked removes s, which may be nil, from the cache.
func (c *sessionCache) dropLocked(s *fetchSession) {
	if s != nil {
		delete(c.byID, s.id)
		c.orderOf(s).remove(s)
		c.weight -= s.charged
	}
}

// resize charges for a change in a session's weight, and reports whether it fits.
func (c *sessionCache) resize(s *fetchSession, by int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byID[s.id] != s || c.weight+by > c.maxWeight {
		return false
	}
	s.charged += by
	c.weight += by
	return true
}
