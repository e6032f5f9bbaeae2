package share

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/klamm/klamm/broker/internal/share/inflight"
	"github.com/klamm/klamm/broker/internal/share/sharestate"
	"github.com/klamm/klamm/broker/internal/statelimit"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// The share session epochs that open and close a session.
const (
	OpenEpoch  = 0
	CloseEpoch = -1
)

// group is a share group on this broker. It exists while it has sessions or share partitions.
type group struct {
	name     string
	family   statelimit.Family
	settings atomic.Pointer[settings]
	// unused is set while there are no sessions.
	unused atomic.Bool
	bytes  atomic.Int64 // charged for its share partitions
	// letterMemory is the group's share of Service.letterMemory.
	letterMemory *semaphore.Weighted

	// Service.mu guards the rest.
	sessions   map[string]*Session
	partitions map[sharestate.Partition]*partition
}

// Session is a member's share session with this broker. Its requests may overlap.
type Session struct {
	s      *Service
	group  *group
	member string
	// ended is set before the member's records are released, so that it acquires no more.
	ended atomic.Bool

	// Service.mu guards the rest.
	epoch int32 // of the next request
	// turn counts the partitions at which fetches have started. secondTurn is set if the next fetch starts where the last did.
	turn       int
	secondTurn bool
	// entries is replaced, never modified.
	entries []*sessionEntry
	index   map[sharestate.Partition]*sessionEntry
	// detach keeps the end of the connection from closing the session.
	detach func() bool
	// endFetch ends the wait of the latest fetch, if there was one.
	endFetch context.CancelFunc
}

// sessionEntry is a partition that a session fetches from.
type sessionEntry struct {
	id sharestate.Partition
	// visited is set by the first fetch from it. reported is set while the last response
	// that had it had no error.
	visited, reported atomic.Bool
}

// Open starts a session, which closes when connection ends. A session that it replaces keeps
// its records locked, as in Kafka.
func (s *Service) Open(connection context.Context, groupID, member string, partitions []sharestate.Partition) (*Session, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	g := s.groups[groupID]
	if g == nil {
		g = &group{
			name: groupID, family: statelimit.FamilyOf(groupID), letterMemory: semaphore.NewWeighted(s.groupLetterLimit()),
			sessions: make(map[string]*Session), partitions: make(map[sharestate.Partition]*partition),
		}
	}
	old := g.sessions[member]
	if old == nil {
		if err := s.sessions.admitLocked(g, 1); err != nil {
			return nil, err
		}
	}
	x := &Session{s: s, group: g, member: member, epoch: 1, index: make(map[sharestate.Partition]*sessionEntry)}
	if err := x.updateLocked(partitions, nil); err != nil {
		return nil, err
	}
	if old != nil {
		old.ended.Store(true)
		old.removeLocked()
	}
	s.groups[groupID], g.sessions[member] = g, x
	s.sessions.addLocked(g, 1)
	g.unused.Store(false)
	x.detach = context.AfterFunc(connection, func() {
		if x.Close() {
			s.counters.evictions.Add(1)
		}
	})
	return x, nil
}

// Continue returns the session for a request with a later epoch or CloseEpoch, and changes
// its partitions.
func (s *Service) Continue(groupID, member string, epoch int32, add, forget []sharestate.Partition) (*Session, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var x *Session
	if g := s.groups[groupID]; g != nil {
		x = g.sessions[member]
	}
	switch {
	case epoch == OpenEpoch:
		return nil, protocol.ErrInvalidShareSessionEpoch
	case x == nil:
		return nil, protocol.ErrShareSessionNotFound
	case epoch == CloseEpoch:
		return x, nil
	case epoch != x.epoch:
		return nil, protocol.ErrInvalidShareSessionEpoch
	}
	if err := x.updateLocked(add, forget); err != nil {
		return nil, err
	}
	x.epoch = x.epoch%math.MaxInt32 + 1
	return x, nil
}

func (x *Session) updateLocked(add, forget []sharestate.Partition) error {
	s := x.s
	add = slices.DeleteFunc(add, func(id sharestate.Partition) bool { return x.index[id] != nil })
	if len(add) == 0 && len(forget) == 0 {
		return nil
	}
	if err := s.sessionPartitions.admitLocked(x.group, len(add)); err != nil {
		return err
	}
	entries := slices.Clone(x.entries)
	for _, id := range add {
		if x.index[id] == nil {
			x.index[id] = &sessionEntry{id: id}
			entries = append(entries, x.index[id])
		}
	}
	for _, id := range forget {
		delete(x.index, id)
	}
	entries = slices.DeleteFunc(entries, func(e *sessionEntry) bool { return x.index[e.id] == nil })
	x.s.sessionPartitions.addLocked(x.group, len(entries)-len(x.entries))
	x.entries = entries
	return nil
}

// Close ends the session and releases the member's records. It returns false if the session
// had already ended.
func (x *Session) Close() bool {
	s, g := x.s, x.group
	rules := s.settingsOf(g).Rules
	s.mu.Lock()
	defer s.mu.Unlock()
	if x.ended.Swap(true) {
		return false
	}
	x.removeLocked()
	g.unused.Store(len(g.sessions) == 0)
	for _, p := range g.partitions {
		if idle := p.releaseMember(x.member, rules); idle && len(g.sessions) == 0 {
			s.unloadLocked(p, errUnloaded)
		}
	}
	s.forgetIfEmptyLocked(g)
	s.sessionClosed.Notify()
	return true
}

// SessionClosed returns a channel that is closed when the next session closes, which makes room for another.
func (s *Service) SessionClosed() <-chan struct{} { return s.sessionClosed.Changed() }

func (x *Session) removeLocked() {
	x.detach()
	x.replaceFetchLocked(nil)
	delete(x.group.sessions, x.member)
	x.s.sessions.addLocked(x.group, -1)
	x.s.sessionPartitions.addLocked(x.group, -len(x.entries))
}

// replaceFetchLocked lets only one fetch of the session wait. Each holds memory for all of the
// session's partitions, however small its request is.
func (x *Session) replaceFetchLocked(end context.CancelFunc) {
	if x.endFetch != nil {
		x.endFetch()
	}
	x.endFetch = end
}

func (s *Service) forgetIfEmptyLocked(g *group) {
	if len(g.sessions) == 0 && len(g.partitions) == 0 && s.groups[g.name] == g {
		delete(s.groups, g.name)
		s.cfg.Tasks.Report(deadLetterTask(g.name), nil)
	}
}

func (s *Service) closeSessions() {
	var sessions []*Session
	s.mu.Lock()
	for _, g := range s.groups {
		sessions = slices.AppendSeq(sessions, maps.Values(g.sessions))
	}
	s.mu.Unlock()
	for _, x := range sessions {
		x.Close()
	}
}

// LockDuration returns how long the member holds the records that it acquires.
func (x *Session) LockDuration() time.Duration { return x.s.settingsOf(x.group).LockDuration }

// Acknowledge applies the member's acknowledgements for one partition, which need not be in
// the session. authorized says whether the client may read a topic.
func (x *Session) Acknowledge(id sharestate.Partition, acks []inflight.Ack, renew bool, authorized func(topic string) bool) Confirmation {
	s := x.s
	img := s.image.Load()
	known, err := admit(img, id, authorized)
	if err == nil {
		err = inflight.Validate(acks, renew)
	}
	if err != nil || len(acks) == 0 {
		return Confirmation{err: err}
	}
	s.mu.Lock()
	p := x.group.partitions[id]
	s.mu.Unlock()
	switch {
	case known.Leader != s.cfg.Node:
		return Confirmation{err: protocol.ErrNotLeaderForPartition}
	case p == nil:
		return Confirmation{err: protocol.Errorf(protocol.ErrUnknownTopicOrPartition, "The broker has delivered no records of the partition to the group.")}
	}
	return p.acknowledge(x.member, s.settingsOf(x.group).Rules, acks)
}

// admit returns the metadata of a partition that the client may read.
func admit(img *metadata.Image, id sharestate.Partition, authorized func(topic string) bool) (*metadata.Partition, error) {
	if topic, ok := img.TopicByID(id.TopicID); ok && !authorized(topic.Name) {
		return nil, protocol.ErrTopicAuthorizationFailed
	}
	return lookUp(img, id)
}

// partitionOf returns the share partition of an entry, and creates it if necessary.
func (x *Session) partitionOf(e *sessionEntry) (*partition, error) {
	s, g := x.s, x.group
	s.mu.Lock()
	defer s.mu.Unlock()
	if x.ended.Load() {
		return nil, protocol.ErrShareSessionNotFound
	}
	first := !e.visited.Swap(true)
	if p := g.partitions[e.id]; p != nil {
		if first {
			p.recheck()
		}
		return p, nil
	}
	known, err := lookUp(s.image.Load(), e.id)
	if err != nil {
		return nil, err
	}
	log, hosted := s.cfg.Replicas().Partition(e.id.TopicID, e.id.Index)
	if !hosted || known.Leader != s.cfg.Node {
		return nil, protocol.ErrNotLeaderForPartition
	}
	if !g.admits(s, toLoad, partitionBytes) {
		return nil, errNoRoomToLoad
	}
	p := newPartition(s, g, e.id, log, known.LeaderEpoch)
	g.partitions[e.id] = p
	return p, nil
}

// unloadMoved unloads the share partitions whose leader epoch has ended.
func (s *Service) unloadMoved(img *metadata.Image) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, g := range s.groups {
		for id, p := range g.partitions {
			if known, err := lookUp(img, id); err != nil || known.Leader != s.cfg.Node || known.LeaderEpoch != p.leaderEpoch {
				s.unloadLocked(p, errUnloaded)
			}
		}
	}
}

// unloadLocked removes a share partition. Its pending changes are still written.
func (s *Service) unloadLocked(p *partition, reason error) {
	if g := p.group; g.partitions[p.key.Partition] == p {
		delete(g.partitions, p.key.Partition)
		s.forgetIfEmptyLocked(g)
		p.close(reason)
	}
}
