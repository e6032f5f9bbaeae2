package api

import (
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/protocol"
)

// Epochs of a fetch session (KIP-227, FetchMetadata.java).
const (
	initialFetchEpoch int32 = 0  // a full fetch that wants a session
	finalFetchEpoch   int32 = -1 // a full fetch that wants none, or ends one
	noFetchSession    int32 = 0
)

// nextFetchEpoch follows epoch: after the largest comes 1, since 0 asks for a
// new session.
func nextFetchEpoch(epoch int32) int32 {
	if epoch == 1<<31-1 {
		return 1
	}
	return epoch + 1
}

// fetchKey names a partition in a session: by the topic's id from Fetch v13 on,
// by its name before. The other one is zero.
type fetchKey struct {
	id        protocol.UUID
	name      string
	partition int32
}

// weight is what a partition counts against the limit of all sessions: 1, or more
// for a name that is too long to be a topic's.
func (k fetchKey) weight() int { return 1 + len(k.name)/256 }

// fetchWant is what a client wants of one partition.
type fetchWant struct {
	offset             int64
	maxBytes           int32
	currentLeaderEpoch protocol.LeaderEpoch
	lastFetchedEpoch   protocol.LeaderEpoch
	logStartOffset     int64 // of the fetching replica
	highWatermark      int64 // that it knows, replica.Never where it does not tell (KIP-1166)
}

// fetchSession is what a client does not have to say again with every fetch.
type fetchSession struct {
	id       int32
	byID     bool // its partitions are named by topic id
	follower bool // a broker's
	// lastUsed and charged, its share of fetchSessions.weight, are guarded by
	// fetchSessions.mu.
	lastUsed time.Time
	charged  int

	// mu guards what follows. Under it partitions are locked, which may be waiting for
	// a disk: so not under fetchSessions.mu, or all fetches would wait for that.
	mu     sync.Mutex
	epoch  int32 // that the next request has to carry
	parts  map[fetchKey]*sessionPartition
	weight int // of parts
	// order is the ring of the partitions in the order in which they are read:
	// one that gave records goes to the end, so that a small response limit
	// starves nobody.
	order      sessionPartition
	quietParts // of a follower's
}

// sessionPartition is one partition of a session.
type sessionPartition struct {
	key  fetchKey
	want fetchWant
	// name is the topic's name, once an image knew it.
	name string
	// What the client was told last; −1 makes the next answer name the partition.
	highWatermark  int64
	logStartOffset int64

	prev, next *sessionPartition
	// quiet: it is in the ring of those without news, and watched.
	quiet bool
	watch replica.Watch
}

func newFetchSession(id int32, run *fetchRun, now time.Time) *fetchSession {
	s := &fetchSession{
		id: id, byID: run.byID, follower: run.follower, lastUsed: now,
		epoch: nextFetchEpoch(initialFetchEpoch), parts: make(map[fetchKey]*sessionPartition, len(run.items)),
	}
	s.order.prev, s.order.next = &s.order, &s.order
	s.quietParts.init(run, now)
	return s
}

// setLocked adds a partition at the end, or replaces what is wanted of it.
func (s *fetchSession) setLocked(key fetchKey, want fetchWant) *sessionPartition {
	if p, ok := s.parts[key]; ok {
		p.want = want
		s.wakeLocked(p)
		return p
	}
	p := &sessionPartition{key: key, want: want, name: key.name, highWatermark: -1, logStartOffset: -1}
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
		s.wakeLocked(p)
		s.unlinkLocked(p)
	}
}

// moveLastLocked lets all others be read before p.
func (s *fetchSession) moveLastLocked(p *sessionPartition) {
	if p.next == &s.order || p.next == nil {
		return // last already, or forgotten meanwhile
	}
	s.unlinkLocked(p)
	s.linkLastLocked(p)
}

// toldLocked notes what the client is told and reports whether it has to be: an
// incremental answer leaves out what has not changed.
func (p *sessionPartition) toldLocked(r *fetchItem) bool {
	told := r.size > 0 || r.err == nil && r.sent || r.fetched.Diverges ||
		p.highWatermark != r.highWatermark() || p.logStartOffset != r.logStartOffset()
	p.highWatermark, p.logStartOffset = r.highWatermark(), r.logStartOffset()
	if r.err != nil {
		p.highWatermark = -1 // so that the partition is named when the error is gone
		told = true
	}
	return told
}

// update takes over what an incremental fetch adds, changes and forgets, and
// lists the partitions to read. It returns the session's weight before and after.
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
			s.setLocked(fetchKeyOf(t, j), fetchWantOf(&t.Partitions[j]))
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
	s.beginQuietLocked(run)
	for p := s.order.next; p != &s.order; p = p.next {
		run.items = append(run.items, fetchItem{key: p.key, want: p.want, name: p.name, cached: p})
	}
	return before, s.weight, nil
}

// finish marks the items that have not changed, which the answer leaves out.
func (s *fetchSession) finish(run *fetchRun) (int32, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.epoch != run.sessionEpoch {
		// The client gave this request up and sent another one meanwhile.
		return s.id, protocol.ErrInvalidFetchSessionEpoch
	}
	for i := range run.items {
		it := &run.items[i]
		it.cached.name = it.name
		it.unchanged = !it.cached.toldLocked(it) && !(run.follower && it.missed())
		if it.size > 0 {
			s.moveLastLocked(it.cached)
		}
	}
	s.letQuietLocked(run)
	return s.id, nil
}

func fetchKeyOf(t *kmsg.FetchRequestTopic, j int) fetchKey {
	return fetchKey{id: t.TopicID, name: t.Topic, partition: t.Partitions[j].Partition}
}

func fetchWantOf(p *kmsg.FetchRequestTopicPartition) fetchWant {
	return fetchWant{
		offset:             p.FetchOffset,
		maxBytes:           p.PartitionMaxBytes,
		currentLeaderEpoch: protocol.LeaderEpoch(p.CurrentLeaderEpoch),
		lastFetchedEpoch:   protocol.LeaderEpoch(p.LastFetchedEpoch),
		logStartOffset:     p.LogStartOffset,
		highWatermark:      p.HighWatermark,
	}
}
