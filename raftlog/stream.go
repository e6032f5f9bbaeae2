package raftlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

// prefaceTimeout bounds how long an accepted connection may take for its preface.
const prefaceTimeout = 5 * time.Second

// maxInbound bounds the accepted connections, which the listener no longer counts. A
// peer uses about maxPool of them, so there is room for ten voters.
const maxInbound = 32

// streams is Raft's StreamLayer. It exchanges the preface on connections that a listener passes in,
// and on those that it dials.
type streams struct {
	counts  *counts
	self    peerID
	own     raft.ServerID
	cluster string
	voters  *voters
	store   protocol.UUID
	member  func(raft.ServerID) (member, votes bool) // a server's status in Raft
	dial    func(ctx context.Context, endpoint string) (net.Conn, error)
	pins    *pins
	log     zerolog.Logger

	accepted chan net.Conn // unbuffered: Engine.Accept waits until the library takes the connection
	closed   chan struct{}

	// ended is called, without mu, when a peer's inbound connection closes before Close. It may be
	// nil, and must not block.
	ended func(protocol.NodeID)

	mu        sync.Mutex
	isClosed  bool
	slowdowns map[protocol.NodeID]*atomic.Int32      // see outboundConn
	conns     map[*stream]struct{}                   // open connections in both directions
	dials     map[context.Context]context.CancelFunc // dials in progress
	wg        sync.WaitGroup                         // accepted connections whose handler has not closed them
}

// stream is a connection that its streams tracks while it is open.
type stream struct {
	net.Conn
	owner   *streams
	inbound bool
	peer    protocol.NodeID // the caller of an inbound connection, once its preface is accepted
	once    sync.Once
	used    atomic.Int64 // the wait.Stamp of an inbound connection's last read; 0 before its preface
	opened  time.Time
}

// Close is called by the connection's handler when it is done.
func (c *stream) Close() error {
	err := c.Conn.Close()
	c.once.Do(func() {
		c.owner.mu.Lock()
		delete(c.owner.conns, c)
		closed := c.owner.isClosed
		c.owner.mu.Unlock()
		if !c.inbound {
			return
		}
		if c.peer != protocol.NoNode && !closed && c.owner.ended != nil {
			c.owner.ended(c.peer)
		}
		c.owner.wg.Done()
	})
	return err
}

func newStreams(cfg *Config, own raft.ServerID, voters *voters, pins *pins) *streams {
	return &streams{
		self:      peerID{Node: cfg.NodeID, Directory: cfg.DirectoryID},
		own:       own,
		cluster:   cfg.ClusterID,
		voters:    voters,
		dial:      cfg.Dial,
		pins:      pins,
		counts:    new(counts),
		log:       cfg.Logger,
		slowdowns: make(map[protocol.NodeID]*atomic.Int32),
		accepted:  make(chan net.Conn),
		closed:    make(chan struct{}),
		conns:     make(map[*stream]struct{}),
		dials:     make(map[context.Context]context.CancelFunc),
	}
}

// track registers a connection. It returns false if the streams are already closed.
func (s *streams) track(conn net.Conn, inbound bool) (*stream, bool) {
	c := &stream{Conn: conn, owner: s, inbound: inbound, peer: protocol.NoNode, opened: time.Now()}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isClosed {
		return nil, false
	}
	if inbound {
		s.makeRoomLocked()
		s.wg.Add(1)
	}
	s.conns[c] = struct{}{}
	return c, true
}

// makeRoomLocked closes an accepted connection if there are maxInbound: the oldest that
// has sent no preface, or else the least recently used. Refusing the new one would let
// dead connections lock a voter out.
func (s *streams) makeRoomLocked() {
	inbound := slices.DeleteFunc(slices.Collect(maps.Keys(s.conns)), func(c *stream) bool { return !c.inbound })
	if len(inbound) < maxInbound {
		return
	}
	victim := slices.MinFunc(inbound, func(a, b *stream) int {
		return cmp.Or(cmp.Compare(a.used.Load(), b.used.Load()), a.opened.Compare(b.opened))
	})
	delete(s.conns, victim)
	_ = victim.Conn.Close() // its handler wakes and closes the stream
}

func (s *streams) slowdown(peer protocol.NodeID) *atomic.Int32 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.slowdowns[peer] == nil {
		s.slowdowns[peer] = new(atomic.Int32)
	}
	return s.slowdowns[peer]
}

// take checks the preface of a connection and passes it to Raft. It runs on the accepting
// goroutine, and returns once Raft has the connection or it is closed.
func (s *streams) take(conn net.Conn) {
	c, ok := s.track(conn, true)
	if !ok {
		_ = conn.Close()
		return
	}
	who, err := s.greet(c)
	if errors.Is(err, errInquiry) {
		_ = c.Close()
		return
	}
	if err != nil {
		s.log.Warn().Err(err).Stringer("remote", conn.RemoteAddr()).Msg("refused a Raft connection")
		_ = c.Close()
		return
	}
	c.peer = who.Node
	c.used.Store(wait.Stamp(time.Now()))
	select {
	case s.accepted <- &inboundConn{stream: c}:
		s.log.Debug().Int32("peer", int32(who.Node)).Stringer("remote", conn.RemoteAddr()).Msg("accepted a Raft connection")
	case <-s.closed:
		_ = c.Close()
	}
}

// errInquiry ends a connection after the response to its inquiry.
var errInquiry = errors.New("the caller only inquired")

// greet reads the caller's hello and responds to it.
func (s *streams) greet(conn net.Conn) (peerID, error) {
	if err := conn.SetDeadline(time.Now().Add(prefaceTimeout)); err != nil {
		return peerID{}, err
	}
	h, err := readHello(conn)
	if err == nil && h.Inquiry && s.pins.respondToInquiry != nil {
		_, _ = conn.Write(s.pins.respondToInquiry(h).encode()) // after an error, the caller retries
		return h.Caller, errInquiry
	}
	if err == nil {
		err = s.checkHello(h)
	}
	resp := welcome{Who: s.self, Store: s.store}
	if err != nil {
		resp.Refused, resp.Reason = true, err.Error()
	}
	if _, werr := conn.Write(resp.encode()); werr != nil && err == nil {
		err = fmt.Errorf("respond to the Raft preface: %w", werr)
	}
	if err != nil {
		return h.Caller, err
	}
	return h.Caller, conn.SetDeadline(time.Time{})
}

// checkHello decides whether a caller may speak Raft with this node.
func (s *streams) checkHello(h hello) error {
	switch {
	case h.Cluster != s.cluster:
		return fmt.Errorf("%s belongs to cluster %q, but %s to cluster %q", h.Caller, h.Cluster, s.self, s.cluster)
	case h.Want.Node != s.self.Node:
		return fmt.Errorf("%s expected %s, but this is %s", h.Caller, h.Want, s.self)
	case h.Want.Directory != protocol.ZeroUUID && h.Want.Directory != s.self.Directory:
		return fmt.Errorf("%s expected %s, but this is %s: a wiped or foreign disk may not take a voter's place",
			h.Caller, h.Want, s.self)
	case h.Caller.Node == s.self.Node:
		return fmt.Errorf("%s has the same id as this node", h.Caller)
	}
	_, listed := s.voters.endpoint(peerID{Node: h.Caller.Node})
	member, _ := s.member(h.server()) // a removed voter stays one until Raft has followed the log
	switch {
	case h.Caller.Directory == protocol.ZeroUUID:
		return fmt.Errorf("%s has no directory id", h.Caller)
	case h.ByDirectory && (member || s.voters.dynamic()):
		// Its server ID includes its directory, so it cannot impersonate a voter. Accept it even if
		// this node does not know it yet, because it may be the leader. After a crash, Raft
		// can have a member although the metadata log no longer shows a dynamic quorum.
	case h.ByDirectory || (!listed && !member):
		return fmt.Errorf("%s is not among the voters that %s knows", h.Caller, s.self)
	default:
		if err := s.pins.check(h.Caller); err != nil {
			return err
		}
	}
	return s.checkStore(h.server(), h.Store)
}

func (s *streams) checkStore(id raft.ServerID, store protocol.UUID) error {
	member, votes := s.member(id)
	return s.pins.checkStore(id, store, member, votes)
}

// Accept returns the next inbound connection to the library.
func (s *streams) Accept() (net.Conn, error) {
	select {
	case c := <-s.accepted:
		return c, nil
	case <-s.closed:
		return nil, net.ErrClosed
	}
}

// Dial connects to the node with the given server address. The error wraps ECONNREFUSED if the port
// refused the connection, but not if the peer refused the preface.
func (s *streams) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	peer := peerOf(raft.ServerID(address))
	endpoint, ok := s.voters.endpoint(peer)
	if !ok {
		endpoint, ok = s.pins.lastEndpoint(peer.Node)
	}
	if !ok {
		return nil, fmt.Errorf("no endpoint known for Raft server %q", address)
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	s.mu.Lock()
	if s.isClosed {
		s.mu.Unlock()
		return nil, net.ErrClosed
	}
	s.dials[ctx] = cancel
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		delete(s.dials, ctx)
		s.mu.Unlock()
	}()

	conn, err := s.dial(ctx, endpoint)
	if err != nil {
		return nil, fmt.Errorf("dial %s: %w", peer, err)
	}
	c, ok := s.track(conn, false)
	if !ok {
		_ = conn.Close()
		return nil, net.ErrClosed
	}
	if err := s.introduce(ctx, c, peer); err != nil {
		_ = c.Close()
		return nil, fmt.Errorf("%s at %s: %w", peer, endpoint, err)
	}
	return &outboundConn{Conn: c, timeout: timeout, slowdown: s.slowdown(peer.Node)}, nil
}

// introduce sends the hello and reads the response.
func (s *streams) introduce(ctx context.Context, conn net.Conn, peer peerID) error {
	deadline, _ := ctx.Deadline()
	if err := conn.SetDeadline(deadline); err != nil {
		return err
	}
	want := peer
	if want.Directory == protocol.ZeroUUID {
		want.Directory = s.pins.of(peer.Node)
	}
	h := hello{Cluster: s.cluster, Caller: s.self, Want: want, ByDirectory: peerOf(s.own).Directory != protocol.ZeroUUID, Store: s.store}
	if _, err := conn.Write(h.encode()); err != nil {
		return fmt.Errorf("send the Raft preface: %w", err)
	}
	w, err := readWelcome(conn)
	switch {
	case err != nil:
		return err
	case w.Refused:
		return errors.New("refused us: " + w.Reason)
	case w.Who.Node != peer.Node, peer.Directory != protocol.ZeroUUID && w.Who.Directory != peer.Directory:
		return fmt.Errorf("this is %s", w.Who)
	}
	if peer.Directory == protocol.ZeroUUID {
		if err := s.pins.check(w.Who); err != nil {
			return err
		}
	}
	if err := s.checkStore(peer.server(), w.Store); err != nil {
		return err
	}
	return conn.SetDeadline(time.Time{})
}

// Close ends all connections and dials.
func (s *streams) Close() error {
	s.mu.Lock()
	if s.isClosed {
		s.mu.Unlock()
		return nil
	}
	s.isClosed = true
	close(s.closed)
	for _, cancel := range s.dials {
		cancel()
	}
	open := make([]*stream, 0, len(s.conns))
	for c := range s.conns {
		open = append(open, c)
	}
	s.mu.Unlock()
	for _, c := range open {
		// This wakes their handlers, which close them again.
		_ = c.Conn.Close()
	}
	return nil
}

// wait returns once every handler of an accepted connection has ended.
func (s *streams) wait() { s.wg.Wait() }

// Addr is this node's server address, which the library puts into its RPCs.
func (s *streams) Addr() net.Addr { return address(s.own) }

type address string

func (a address) Network() string { return "raft" }
func (a address) String() string  { return string(a) }
