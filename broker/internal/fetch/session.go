package fetch

import (
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/protocol"
)

// Epochs of a fetch session (KIP-227, FetchMetadata.java).
const (
	initialFetchEpoch int32 = 0  // a full fetch that requests a session
	finalFetchEpoch   int32 = -1 // a full fetch that requests none, or closes one
	noFetchSession    int32 = 0
)

// nextFetchEpoch wraps around to 1, because 0 requests a new session.
func nextFetchEpoch(epoch int32) int32 {
	if epoch == 1<<31-1 {
		return 1
	}
	return epoch + 1
}

// fetchKey identifies a partition in a session: by topic ID from Fetch v13 on, and by name before.
// The other field is zero.
type fetchKey struct {
	id        protocol.UUID
	name      string
	partition int32
}

// weight is what a partition counts against the limit of all sessions: 1, or more
// for a name that is too long to be a topic's.
func (k fetchKey) weight() int { return 1 + len(k.name)/256 }

// fetchParams are a request's fields for one partition.
type fetchParams struct {
	offset             int64
	maxBytes           int32
	currentLeaderEpoch protocol.LeaderEpoch
	lastFetchedEpoch   protocol.LeaderEpoch
	logStartOffset     int64 // the follower's
	highWatermark      int64 // the follower's, or replica.Never if it sends none (KIP-1166)
}

// fetchSession holds the partitions that a client need not repeat in each fetch.
type fetchSession struct {
	id       int32
	byID     bool // its partitions are named by topic ID
	follower bool // it belongs to a broker
	// sessionCache.mu guards these fields. charged is the session's share of sessionCache.weight.
	lastUsed     time.Time
	older, newer *fetchSession // in its sessionOrder
	charged      int

	// mu guards the following fields. Its holder locks partitions, which may be waiting for a disk.
	// So it must not be taken under sessionCache.mu, or all fetches would wait for that disk.
	mu     sync.Mutex
	epoch  int32 // expected in the next request
	parts  map[fetchKey]*sessionPartition
	weight int // of parts
	// order is a ring of the partitions in the order of reading. One that has returned records
	// moves to the end, so that a small response limit starves none.
	order sessionPartition
	watchedParts
	spare scratch
}

// sessionPartition is one partition of a session.
type sessionPartition struct {
	key    fetchKey
	params fetchParams
	// name is the topic's name, once an image has had it.
	name string
	// The values in the last response. −1 makes the next response include the partition.
	highWatermark  int64
	logStartOffset int64

	prev, next *sessionPartition
	// watched is set while the partition is in watchedParts.ring instead of order.
	watched bool
	watch   replica.Watch
}

func newFetchSession(id int32, run *fetchRun, now time.Time) *fetchSession {
	s := &fetchSession{
		id: id, byID: run.byID, follower: run.follower, lastUsed: now,
		epoch: nextFetchEpoch(initialFetchEpoch), parts: make(map[fetchKey]*sessionPartition, len(run.items)),
	}
	s.order.prev, s.order.next = &s.order, &s.order
	s.watchedParts.init(run, now)
	return s
}

// setLocked adds a partition at the end, or replaces its parameters.
func (s *fetchSession) setLocked(key fetchKey, params fetchParams) *sessionPartition {
	if p, ok := s.parts[key]; ok {
		p.params = params
		s.unwatchLocked(p)
		return p
	}
	p := &sessionPartition{key: key, params: params, name: key.name, highWatermark: -1, logStartOffset: -1}
	s.parts[key] = p
	s.weight += key.weight()
	s.linkLastLocked(p)
	return p
}

func (s *fetchSession) linkLastLocked(p *sessionPartition) {
	p.prev, p.next = s.order.prev, &s.order
	p.prev.next, p.next.prev = p, p
}

func (s *fetchSession) unlinkLocked(p *sessionPartition) {
	p.prev.next, p.next.prev = p.next, p.prev
	p.prev, p.next = nil, nil
}

func (s *fetchSession) forgetLocked(key fetchKey) {
	if p, ok := s.parts[key]; ok {
		delete(s.parts, key)
		s.weight -= key.weight()
		s.unwatchLocked(p)
		s.unlinkLocked(p)
	}
}

// moveLastLocked moves p to the end of the reading order.
func (s *fetchSession) moveLastLocked(p *sessionPartition) {
	if p.next == &s.order || p.next == nil {
		return // last already, or forgotten meanwhile
	}
	s.unlinkLocked(p)
	s.linkLastLocked(p)
}

// recordSentLocked records a partition's result, and reports whether an incremental response must
// include it.
func (p *sessionPartition) recordSentLocked(r *fetchItem) bool {
	include := r.size > 0 || (r.err == nil && r.redirected) || r.fetched.Diverges ||
		p.highWatermark != r.highWatermark() || p.logStartOffset != r.logStartOffset()
	p.highWatermark, p.logStartOffset = r.highWatermark(), r.logStartOffset()
	if r.err != nil {
		p.highWatermark = -1 // so that the partition is included when the error ends
		include = true
	}
	return include
}

// update applies the additions, changes and removals of an incremental fetch, and lists the
// partitions to read. It returns the session's weight before and after.
func (s *fetchSession) update(run *fetchRun, req *kmsg.FetchRequest) (before, after int, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.epoch != req.SessionEpoch {
		return 0, 0, protocol.ErrInvalidFetchSessionEpoch
	}
	if s.byID != run.byID {
		return 0, 0, protocol.ErrFetchSessionTopicIDError
	}
	before = s.weight
	for i := range req.Topics {
		t := &req.Topics[i]
		for j := range t.Partitions {
			s.setLocked(fetchKeyOf(t, j), fetchParamsOf(&t.Partitions[j]))
		}
	}
	for i := range req.ForgottenTopics {
		t := &req.ForgottenTopics[i]
		for _, partition := range t.Partitions {
			s.forgetLocked(fetchKey{id: t.TopicID, name: t.Topic, partition: partition})
		}
	}
	if len(s.parts) == 0 {
		s.epoch = initialFetchEpoch // which no incremental fetch carries
		return before, 0, nil
	}
	s.epoch = nextFetchEpoch(s.epoch)
	run.session, run.sessionEpoch = s, s.epoch
	s.refreshWatchesLocked(run)
	run.scratch, s.spare = s.spare, scratch{}
	run.items = slices.Grow(run.items, len(s.parts)-s.count)
	for p := s.order.next; p != &s.order; p = p.next {
		run.items = append(run.items, fetchItem{key: p.key, params: p.params, name: p.name, cached: p})
	}
	return before, s.weight, nil
}

// finish marks the unchanged items, which the response omits.
func (s *fetchSession) finish(run *fetchRun) (int32, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.epoch != run.sessionEpoch {
		// The client has abandoned this request and sent another one.
		return s.id, protocol.ErrInvalidFetchSessionEpoch
	}
	for i := range run.items {
		it := &run.items[i]
		it.cached.name = it.name
		it.unchanged = !it.cached.recordSentLocked(it) && !(run.follower && it.followerIsBehind())
		if it.size > 0 {
			s.moveLastLocked(it.cached)
		}
	}
	s.watchIdleLocked(run)
	return s.id, nil
}

// maxSpareItems limits the memory that a session keeps between two fetches.
const maxSpareItems = 64

// recycle takes the memory of a fetch that has responded.
func (s *fetchSession) recycle(used *scratch) {
	if cap(used.items) <= maxSpareItems {
		clear(used.items)
		s.mu.Lock()
		s.spare = scratch{used.items[:0], used.waiter}
		s.mu.Unlock()
	}
	*used = scratch{}
}

func fetchKeyOf(t *kmsg.FetchRequestTopic, j int) fetchKey {
	return fetchKey{id: t.TopicID, name: t.Topic, partition: t.Partitions[j].Partition}
}

func fetchParamsOf(p *kmsg.FetchRequestTopicPartition) fetchParams {
	return fetchParams{
		offset:             p.FetchOffset,
		maxBytes:           p.PartitionMaxBytes,
		currentLeaderEpoch: protocol.LeaderEpoch(p.CurrentLeaderEpoch),
		lastFetchedEpoch:   protocol.LeaderEpoch(p.LastFetchedEpoch),
		logStartOffset:     p.LogStartOffset,
		highWatermark:      p.HighWatermark,
	}
}
