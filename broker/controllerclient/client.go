package controllerclient

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// Conn is one connection to a node.
type Conn interface {
	// Request sends a request in the highest common version, and returns the response. After an
	// error the connection is unusable.
	Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error)
	// Done is closed when the connection has ended.
	Done() <-chan struct{}
	Close() error
}

// Config configures a Client.
type Config struct {
	// Voters are the controllers and their addresses (HOST:PORT). They are tried in turn if Leader
	// is nil.
	Voters map[protocol.NodeID]string
	// Address returns a controller's HOST:PORT. The default looks it up in Voters.
	Address func(protocol.NodeID) (string, bool)
	// Leader returns the active controller as this node knows it, or NoNode, and a channel that is
	// closed when that or the leader's readiness changes. If it is nil, the voters are tried in
	// turn.
	Leader func() (protocol.NodeID, <-chan struct{})
	// Known returns the controllers that may be active. They are tried in turn if the known leader
	// fails, because a node that is busy with metadata learns late of a new leader. If it is nil,
	// only the known leader is tried.
	Known func() []protocol.NodeID
	// Dial opens a connection; see Dialer.
	Dial func(ctx context.Context, addr string) (Conn, error)
	// DialNode, if set, replaces Dial. It fails with client.ErrWrongPeer unless addr leads
	// to the given node; NoNode accepts any.
	DialNode func(ctx context.Context, node protocol.NodeID, addr string) (Conn, error)
	// MaxConns bounds the connections, and so the requests in flight; further requests wait. The
	// default of 4 lets the controller put several requests into one round.
	MaxConns int
	// AttemptTimeout bounds one attempt, so that a host that has vanished does not hold a request
	// until its deadline. If it is shorter than the controller's processing time, the request is
	// sent twice, and the retry finds the topic that the first attempt created. Default 30 s
	// (request.timeout.ms).
	AttemptTimeout time.Duration
	// Jitter lengthens a backoff, so that requests that lost the controller together do not retry
	// together. The default adds up to a tenth at random.
	Jitter func(pause time.Duration) time.Duration
}

// Dialer returns a Config.Dial over real connections.
func Dialer(cfg client.Config) func(ctx context.Context, addr string) (Conn, error) {
	return func(ctx context.Context, addr string) (Conn, error) {
		conn, err := client.Dial(ctx, addr, cfg)
		if err != nil {
			return nil, err // a nil *client.Conn must not become a Conn
		}
		return conn, nil
	}
}

// The backoff between attempts. It starts short, because an election takes less than 0.1 s.
const (
	firstBackoff = 10 * time.Millisecond
	maxBackoff   = 500 * time.Millisecond
)

// Client sends requests to the active controller.
type Client struct {
	cfg    Config
	log    zerolog.Logger
	voters []protocol.NodeID // sorted
	slots  chan struct{}     // one per connection that may be open; callers wait while it is full

	mu     sync.Mutex
	closed bool
	idle   []idleConn
	turn   int // selects the controller to try while the leader is unknown
	// believed is the last result of Config.Leader. target is the controller to try, which differs
	// from it only after a failure.
	believed, target protocol.NodeID
}

type idleConn struct {
	Conn
	node protocol.NodeID
}

func (c idleConn) ended() bool {
	select {
	case <-c.Done():
		return true
	default:
		return false
	}
}

// New returns a client. It connects when it is used.
func New(cfg Config, log zerolog.Logger) *Client {
	if cfg.MaxConns == 0 {
		cfg.MaxConns = 4
	}
	if cfg.AttemptTimeout == 0 {
		cfg.AttemptTimeout = 30 * time.Second
	}
	if cfg.Jitter == nil {
		cfg.Jitter = func(pause time.Duration) time.Duration { return pause + rand.N(pause/10) }
	}
	if cfg.DialNode == nil {
		cfg.DialNode = func(ctx context.Context, _ protocol.NodeID, addr string) (Conn, error) { return cfg.Dial(ctx, addr) }
	}
	if cfg.Address == nil {
		cfg.Address = func(id protocol.NodeID) (string, bool) {
			addr, ok := cfg.Voters[id]
			return addr, ok
		}
	}
	return &Client{
		cfg:    cfg,
		log:    log.With().Str("component", "controllerclient").Logger(),
		voters: slices.Sorted(maps.Keys(cfg.Voters)),
		slots:  make(chan struct{}, cfg.MaxConns),

		believed: protocol.NoNode, target: protocol.NoNode,
	}
}

// Close closes the idle connections; those in use are closed when their request
// has ended.
func (c *Client) Close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.dropIdle()
}

func (c *Client) dropIdle() {
	c.mu.Lock()
	idle := c.idle
	c.idle = nil
	c.mu.Unlock()
	for _, conn := range idle {
		_ = conn.Close()
	}
}

var (
	errLeaderMoved   = errors.New("the controller changed")
	errUnknownLeader = errors.New("no active controller is known")
)

// Do sends req to the active controller, retrying until it responds or ctx ends. At a deadline the
// error wraps ErrRequestTimedOut and the last failure. No attempt begins after ctx has ended.
func (c *Client) Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if ctx.Err() != nil {
		return nil, c.giveUp(req, ctx, errors.New("it was not sent"))
	}
	select {
	case c.slots <- struct{}{}:
		defer func() { <-c.slots }()
	case <-ctx.Done():
		return nil, c.giveUp(req, ctx, errors.New("all connections to the controller are in use"))
	}
	backoff := wait.NewBackoff(firstBackoff, maxBackoff)
	for {
		target, believed, changed := c.leader()
		resp, err := c.attempt(ctx, target, believed, req)
		if err == nil {
			return resp, nil
		}
		if !errors.Is(err, errLeaderMoved) && !errors.Is(ctx.Err(), context.Canceled) {
			c.nextTurn(target)
		}
		if ctx.Err() != nil {
			return nil, c.giveUp(req, ctx, err)
		}
		if e := c.log.Debug(); e.Enabled() {
			e.Err(err).Int32("node", int32(target)).Str("request", kmsg.NameForKey(req.Key())).Msg("the controller did not respond; retrying")
		}
		if errors.Is(err, errLeaderMoved) {
			continue
		}
		if wait.ReceiveWithin(ctx, changed, c.cfg.Jitter(backoff.Next())) {
			backoff.Reset() // a new leader becomes active soon
		}
		if ctx.Err() != nil {
			return nil, c.giveUp(req, ctx, err)
		}
	}
}

func (c *Client) giveUp(req kmsg.Request, ctx context.Context, err error) error {
	name := kmsg.NameForKey(req.Key())
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("%s to the controller: %w: %w", name, protocol.ErrRequestTimedOut, err)
	}
	return fmt.Errorf("%s to the controller: %w: %w", name, ctx.Err(), err)
}

// leader returns the controller to try, the believed leader, and a channel that is closed when the
// leader changes. The channel may be nil.
func (c *Client) leader() (target, believed protocol.NodeID, changed <-chan struct{}) {
	if c.cfg.Leader != nil {
		believed, changed = c.cfg.Leader()
		c.mu.Lock()
		defer c.mu.Unlock()
		if believed != c.believed {
			c.believed, c.target = believed, believed
		}
		return c.target, believed, changed
	}
	if len(c.voters) == 0 {
		return protocol.NoNode, protocol.NoNode, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	node := c.voters[c.turn%len(c.voters)]
	return node, node, nil
}

// nextTurn selects another controller after an attempt at node has failed. Every second choice is
// the believed leader, which may only need time to become active.
func (c *Client) nextTurn(node protocol.NodeID) {
	voters := c.voters
	if c.cfg.Leader != nil {
		voters = nil
		if c.cfg.Known != nil {
			voters = slices.Sorted(slices.Values(c.cfg.Known()))
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.cfg.Leader == nil:
		if len(voters) > 0 && voters[c.turn%len(voters)] == node {
			c.turn++
		}
	case node != c.target: // another request has already selected one
	case node != c.believed && c.believed != protocol.NoNode:
		c.target = c.believed
	default:
		others := slices.DeleteFunc(voters, func(id protocol.NodeID) bool { return id == c.believed })
		if len(others) > 0 {
			c.target = others[c.turn%len(others)]
			c.turn++
		}
	}
}

// attempt sends the request to one node once.
func (c *Client) attempt(ctx context.Context, node, believed protocol.NodeID, req kmsg.Request) (kmsg.Response, error) {
	addr, ok := c.cfg.Address(node)
	if !ok {
		if node == protocol.NoNode {
			return nil, errUnknownLeader
		}
		return nil, fmt.Errorf("controller %d is not a known voter", node)
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.AttemptTimeout)
	defer cancel()
	ctx, unwatch := c.watch(ctx, node, believed)
	defer unwatch()
	conn, err := c.take(ctx, node, addr)
	if req.Key() == kmsg.BrokerRegistration.Int16() && errors.Is(err, client.ErrWrongPeer) {
		// A registration carries the cluster id, so any controller may see it. A broker
		// that is configured for the wrong cluster then gets INCONSISTENT_CLUSTER_ID.
		conn, err = c.take(ctx, protocol.NoNode, addr)
	}
	if err != nil {
		return nil, attemptError(ctx, "connect to", node, addr, err)
	}
	resp, err := conn.Request(ctx, req)
	if err != nil {
		_ = conn.Close()
		c.dropIdle() // they lead to the same node, and may be broken too
		return nil, attemptError(ctx, "send to", node, addr, err)
	}
	if notController(resp) {
		// The address may have led to another node when these connections were opened.
		_ = conn.Close()
		c.dropIdle()
		return nil, fmt.Errorf("controller %d: %w", node, protocol.ErrNotController)
	}
	c.release(conn)
	return resp, nil
}

func attemptError(ctx context.Context, op string, node protocol.NodeID, addr string, err error) error {
	if cause := context.Cause(ctx); errors.Is(cause, errLeaderMoved) {
		return cause
	}
	return fmt.Errorf("%s controller %d at %s: %w", op, node, addr, err)
}

// watch returns a context that also ends when a node other than target and believed becomes the
// leader. The caller must call the returned function.
func (c *Client) watch(ctx context.Context, target, believed protocol.NodeID) (context.Context, func()) {
	if c.cfg.Leader == nil {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			leader, changed := c.cfg.Leader()
			if leader != target && leader != believed && leader != protocol.NoNode {
				cancel(errLeaderMoved)
				return
			}
			select {
			case <-changed:
			case <-ctx.Done():
				return
			}
		}
	}()
	return ctx, func() { cancel(context.Canceled); <-done }
}

// take returns an idle connection to node, or a new one. It closes idle connections that have ended
// or that lead to a former leader.
func (c *Client) take(ctx context.Context, node protocol.NodeID, addr string) (idleConn, error) {
	var found idleConn
	c.mu.Lock()
	var stale []idleConn
	for len(c.idle) > 0 && found.Conn == nil {
		conn := c.idle[len(c.idle)-1]
		c.idle = c.idle[:len(c.idle)-1]
		if conn.node == node && !conn.ended() {
			found = conn
		} else {
			stale = append(stale, conn)
		}
	}
	c.mu.Unlock()
	for _, conn := range stale {
		_ = conn.Close()
	}
	if found.Conn != nil {
		return found, nil
	}
	conn, err := c.cfg.DialNode(ctx, node, addr)
	return idleConn{Conn: conn, node: node}, err
}

// Ended returns a channel that is closed when the most recently used connection ends, or nil if
// there is none.
func (c *Client) Ended() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.idle) == 0 {
		return nil
	}
	return c.idle[len(c.idle)-1].Done()
}

// release returns a connection to the pool.
func (c *Client) release(conn idleConn) {
	c.mu.Lock()
	if !c.closed {
		c.idle = append(c.idle, conn)
		c.mu.Unlock()
		return
	}
	c.mu.Unlock()
	_ = conn.Close()
}
