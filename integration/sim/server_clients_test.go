package sim

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/klamm/klamm/integration/internal/simnet"
	"github.com/klamm/klamm/internal/base/tlsconn"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol/client"
	"github.com/klamm/klamm/protocol/server"
)

// visitor is one goroutine of a client of one node. Unlike an actor it may block, so it has its own random stream.
type visitor struct {
	run     *serverRun
	node    *node
	name    string
	rng     *rand.Rand
	host    *simnet.Host
	process *simnet.Process
	// visits ends when the client should stop. Requests that it has begun still get their time.
	visits context.Context
	names  int

	// port and user are for the next connection. user matters only on the secure listener.
	port int
	user string
	// wrap, if set, puts a fault between the client and its socket.
	wrap func(*simnet.Conn) net.Conn
}

// visit starts a client on a new host.
func (s *serverRun) visit(n *node, kind string, behave func(*visitor)) {
	s.hosts++
	name := fmt.Sprint(kind, s.hosts)
	v := &visitor{run: s, node: n, name: name, rng: rand.New(rand.NewPCG(s.w.rng.Uint64(), 0)), host: s.network.Host(name), visits: s.visits, user: superUser}
	v.process = v.host.Start()
	v.pickListener()
	s.active.Add(1)
	s.w.ops.Go(func() {
		defer s.active.Add(-1)
		defer context.AfterFunc(s.w.done, v.process.Kill)()
		behave(v)
	})
}

func (v *visitor) pickListener() { v.port = oneOf(v.rng, plainPort, securePort) }

// fork returns a visitor for another goroutine on the same host.
func (v *visitor) fork() *visitor {
	child := *v
	child.name, child.rng = v.uniqueName(), rand.New(rand.NewPCG(v.rng.Uint64(), 0))
	return &child
}

// inParallel runs goroutines on the visitor's host, and waits for them.
func (v *visitor) inParallel(count int, behave func(*visitor)) {
	var group sync.WaitGroup
	for range count {
		child := v.fork()
		group.Go(func() { behave(child) })
	}
	group.Wait()
}

func (v *visitor) between(least, most time.Duration) time.Duration {
	return least + time.Duration(v.rng.Int64N(int64(most-least)))
}

func (v *visitor) pause(least, most time.Duration) { wait.Sleep(v.run.w.done, v.between(least, most)) }

func (v *visitor) serverNode() *serverNode { return v.run.nodes[v.node.id].Load() }

// dialSocket opens a connection without TLS.
func (v *visitor) dialSocket(ctx context.Context) (net.Conn, error) {
	nc, err := v.process.Dial(ctx, addressOfPort(v.node.id, v.port))
	if err != nil {
		return nil, err
	}
	if v.wrap != nil {
		return v.wrap(nc.(*simnet.Conn)), nil
	}
	return nc, nil
}

// config returns the settings for the visitor's listener.
func (v *visitor) config() client.Config {
	cfg := client.Config{ClientID: v.name}
	if v.port == securePort && v.user != "" {
		cfg.SASL = plain.Auth{User: v.user, Pass: v.user}.AsMechanism()
	}
	cfg.Dial = v.dialer(func(nc net.Conn) net.Conn { return nc })
	return cfg
}

// dialer connects to the visitor's listener. wrap gets the socket, below any TLS.
func (v *visitor) dialer(wrap func(net.Conn) net.Conn) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, _, _ string) (net.Conn, error) {
		nc, err := v.dialSocket(ctx)
		if err != nil {
			return nil, err
		}
		if nc = wrap(nc); v.port != securePort || v.run.certificates == nil {
			return nc, nil
		}
		secured, err := tlsconn.New(nc, func(nc net.Conn) (*tls.Conn, error) {
			conn := tls.Client(nc, v.run.certificates.client)
			return conn, conn.HandshakeContext(ctx)
		})
		if err != nil {
			_ = nc.Close()
			return nil, err
		}
		return secured, nil
	}
}

// exposure is what the test knows of a connection that has failed.
type exposure struct {
	began time.Time
	// isEstablished is set by the login, or on the other listeners by a response. Until then a full node may replace the connection.
	isEstablished bool
	// sessionMayHaveEnded is set if the server may have read a request after the end of the SASL session.
	sessionMayHaveEnded bool
	// mayLackWholeRequest is set if the node may have had only the beginning of a request for so long that it may
	// replace the connection when it is full.
	mayLackWholeRequest bool
}

// checkFailure is invariant 13 for a well-behaved client. Its connection may fail only for a documented limit that the
// test has reached, or for a fault of its own.
func (v *visitor) checkFailure(e exposure, err error) {
	s := v.run
	wasFull := v.serverNode().lastFull.Load() >= wait.Stamp(e.began)
	switch {
	case s.isRestarting.Load(), s.w.done.Err() != nil:
	case isTimeout(err) && v.serverNode().isBehindUnreadResponses():
	case isTimeout(err):
		s.w.failf("invariant 13: %s gets no response from node %d within %v: %v", v.name, v.node.id, patience, err)
	case v.wrap != nil:
	case wasFull && (!e.isEstablished || e.mayLackWholeRequest):
	case wasFull && v.port == securePort && s.limits.maxConnections != server.Unlimited: // The inter-broker listener displaces it.
	case e.sessionMayHaveEnded && v.port == securePort && s.limits.session > 0:
	default:
		s.w.failf("invariant 13: %s (%s) loses its connection to port %d of node %d: %v", v.name, v.host.IP(), v.port, v.node.id, err)
	}
}

func isTimeout(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded)
}

// checkResponse reports whether a response belongs to its request.
func (v *visitor) checkResponse(p probe, resp kmsg.Response) bool {
	err := p.check(resp)
	if err != nil {
		v.run.w.failf("%s gets a wrong response to %s v%d from node %d: %v", v.name, kmsg.NameForKey(p.req.Key()), p.req.GetVersion(), v.node.id, err)
	}
	return err == nil
}

// clientConn is a connection of protocol/client, with what the test has done to it.
type clientConn struct {
	*client.Conn
	began        time.Time
	hasAbandoned atomic.Bool
	// wasSlow is set once a request has taken longer than the part of a SASL session that follows its renewal time.
	wasSlow atomic.Bool
	// largeRequests counts the requests without a response that do not fit the node's read buffer.
	largeRequests atomic.Int32
	reads         *timedReads
}

const (
	// readBufferSize is the smallest read buffer of a connection in protocol/server.
	readBufferSize = 4 << 10
	// expendableSilence is the node's limit of 5 s, less the time that its last bytes may have been in the network.
	expendableSilence = 4900 * time.Millisecond
)

// mayLackWholeRequest reports whether the beginning of a large request may have waited for the node's memory, which is
// no activity. The client's writes do not show that wait, because the rest of the request may fit the socket's buffers.
func (c *clientConn) mayLackWholeRequest() bool {
	return c.largeRequests.Load() > 0 && time.Since(wait.FromStamp(c.reads.last.Load())) >= expendableSilence
}

// timedReads notes when bytes last arrived from the node.
type timedReads struct {
	net.Conn
	last atomic.Int64 // a wait.Stamp
}

func (c *timedReads) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.last.Store(wait.Stamp(time.Now()))
	}
	return n, err
}

// connect returns nil if the connection has failed.
func (v *visitor) connect(cfg client.Config) *clientConn {
	ctx, cancel := context.WithTimeout(v.run.w.done, patience)
	defer cancel()
	if cfg.SASL != nil {
		cfg.SASL = &countedLogins{Mechanism: cfg.SASL, run: v.run}
	}
	began, reads := time.Now(), new(timedReads)
	cfg.Dial = v.dialer(func(nc net.Conn) net.Conn {
		reads.Conn = nc
		return reads
	})
	conn, err := client.Dial(ctx, addressOfPort(v.node.id, v.port), cfg)
	if err != nil {
		v.checkFailure(exposure{began: began}, err)
		return nil
	}
	return &clientConn{Conn: conn, began: began, reads: reads}
}

// countedLogins counts the logins of a connection after its first.
type countedLogins struct {
	sasl.Mechanism
	run       *serverRun
	isRenewal bool
}

func (m *countedLogins) Authenticate(ctx context.Context, host string) (sasl.Session, []byte, error) {
	if m.isRenewal {
		m.run.count(&m.run.w.check.renewedLogins)
	}
	m.isRenewal = true
	return m.Mechanism.Authenticate(ctx, host)
}

// request sends a probe, and reports whether the connection is still usable. A timeout below patience abandons the request.
func (v *visitor) request(c *clientConn, p probe, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(v.run.w.done, timeout)
	defer cancel()
	slow := time.AfterFunc(v.run.limits.session*15/100, func() { c.wasSlow.Store(true) })
	if timeout < patience {
		c.hasAbandoned.Store(true)
	}
	isLarge := len(p.frame(0, v.name)) > readBufferSize
	if isLarge {
		c.largeRequests.Add(1)
	}
	resp, err := c.RequestVersion(ctx, p.req)
	if isLarge && err == nil {
		c.largeRequests.Add(-1)
	}
	if ctx.Err() == nil { // An abandoned request may still wait in the server.
		slow.Stop()
	}
	switch cause := c.Err(); {
	case err == nil:
		return v.checkResponse(p, resp)
	case timeout < patience && cause == nil && ctx.Err() != nil:
		v.run.count(&v.run.w.check.abandonedRequests)
		return true
	case c.hasAbandoned.Load() && isTimeout(cause):
		// The end of a context has interrupted a write, the renewal of the login, or a serial request.
	default:
		v.checkFailure(exposure{
			began:               c.began,
			isEstablished:       true,
			sessionMayHaveEnded: c.wasSlow.Load(),
			mayLackWholeRequest: c.mayLackWholeRequest(),
		}, cmp.Or(cause, err))
	}
	return false
}

// keepRequesting sends requests for a time. With abandons, it gives up on some of them.
func (v *visitor) keepRequesting(c *clientConn, duration time.Duration, abandons bool) {
	for end := time.Now().Add(duration); time.Now().Before(end) && v.visits.Err() == nil; v.pause(0, 500*time.Millisecond) {
		timeout := patience
		if abandons && v.rng.IntN(4) == 0 {
			timeout = v.between(0, 10*time.Millisecond)
		}
		if !v.request(c, v.anyProbe(), timeout) {
			return
		}
	}
}

// shareConnections lets several goroutines use one connection.
func (v *visitor) shareConnections() {
	v.pickListener()
	if c := v.connect(v.config()); c != nil {
		defer func() { _ = c.Close() }()
		duration, abandons := v.between(time.Second, 8*time.Second), v.rng.IntN(2) == 0
		v.inParallel(1+v.rng.IntN(3), func(v *visitor) { v.keepRequesting(c, duration, abandons) })
	}
}

// useSerially uses a connection as a follower does.
func (v *visitor) useSerially() {
	v.pickListener()
	cfg := v.config()
	cfg.Serial, cfg.StallTimeout, cfg.Peer = true, patience, &client.Peer{ClusterID: v.run.w.clusterID, NodeID: v.node.id}
	if c := v.connect(cfg); c != nil {
		defer func() { _ = c.Close() }()
		v.keepRequesting(c, v.between(time.Second, 8*time.Second), v.rng.IntN(4) == 0)
	}
}

// useEachListener needs most budgets once, and accepts no failure.
func (v *visitor) useEachListener() {
	for _, v.port = range []int{plainPort, securePort} {
		c := v.connect(v.config())
		isServed := c != nil
		for _, p := range []probe{v.paddedProduce(), v.unknownTopics(400), v.listTopics(), v.fetch(0, 400<<10)} {
			isServed = isServed && v.request(c, p, patience)
		}
		if !isServed {
			v.run.w.failf("invariant 30: all other clients have left, and port %d of node %d does not serve a new client", v.port, v.node.id)
			return
		}
		_ = c.Close()
	}
}
