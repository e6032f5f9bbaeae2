package api

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// fetchSessions is the session cache of a broker. It limits the number of
// sessions and the partitions in all of them.
type fetchSessions struct {
	slots      int // max.incremental.fetch.session.cache.slots
	maxWeight  int
	evictAfter time.Duration // idle for longer, a session makes room for a new one
	newID      func() int32  // random, positive

	mu     sync.Mutex // a leaf
	byID   map[int32]*fetchSession
	weight int // of all sessions
}

func newFetchSessions(slots, maxWeight int, evictAfter time.Duration) *fetchSessions {
	return &fetchSessions{
		slots: slots, maxWeight: maxWeight, evictAfter: evictAfter, byID: make(map[int32]*fetchSession),
		newID: func() int32 { return rand.Int32N(1<<31-2) + 1 },
	}
}

// begin finds out what a Fetch is about and fills run's items with the
// partitions to read. An error is one of the whole request.
func (c *fetchSessions) begin(run *fetchRun, req *kmsg.FetchRequest, now time.Time) error {
	if req.SessionEpoch == initialFetchEpoch || req.SessionEpoch == finalFetchEpoch {
		// A full fetch ends the session that it names.
		if req.SessionID != noFetchSession {
			c.remove(req.SessionID)
		}
		run.addWanted(req)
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

// touch returns the session that an incremental fetch names, nil for none, and counts
// it as used.
func (c *fetchSessions) touch(id int32, now time.Time) *fetchSession {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.byID[id]
	if s != nil {
		s.lastUsed = now
	}
	return s
}

func (c *fetchSessions) remove(id int32) {
	c.mu.Lock()
	s := c.byID[id]
	c.dropLocked(s)
	c.mu.Unlock()
	s.endQuiet()
}

// finish completes a fetch: it decides which items are answered, notes what the
// client is told, and returns the session id to answer, 0 for none.
func (c *fetchSessions) finish(run *fetchRun, now time.Time) (int32, error) {
	switch {
	case run.session != nil:
		return run.session.finish(run)
	case run.wantsSession:
		return c.create(run, now), nil
	}
	return noFetchSession, nil
}

// create makes a session of what a full fetch asked for, if there is room.
func (c *fetchSessions) create(run *fetchRun, now time.Time) int32 {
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
			s.endQuiet()
		}
	}()
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.byID) >= c.slots || c.weight+weight > c.maxWeight {
		s := c.evictLocked(run.follower, now)
		if s == nil {
			return noFetchSession // the client goes on with full fetches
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
		p := s.setLocked(it.key, it.want) // nobody else knows s yet
		p.name = it.name
		p.toldLocked(it)
	}
	c.byID[id], s.charged = s, weight
	c.weight += weight
	return id
}

// evictLocked makes room for one session and returns the one that goes, nil where none
// may: the least recently used one, if it has been idle for long. A follower also
// displaces a consumer's that is not: sessions matter more to brokers, which fetch
// many partitions for ever. Unlike Kafka we never take a session in use from a
// consumer in favour of a larger one.
//
// It looks at all sessions: that is as many as there are slots, 1000 by default,
// and only when they are all taken and another client comes.
func (c *fetchSessions) evictLocked(forFollower bool, now time.Time) *fetchSession {
	var victim *fetchSession
	for _, s := range c.byID {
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
func (c *fetchSessions) dropLocked(s *fetchSession) {
	if s != nil {
		delete(c.byID, s.id)
		c.weight -= s.charged
	}
}

// resize charges for a change in a session's weight, and reports whether it fits.
func (c *fetchSessions) resize(s *fetchSession, by int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byID[s.id] != s || c.weight+by > c.maxWeight {
		return false
	}
	s.charged += by
	c.weight += by
	return true
}
