package server

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/base/turns"
)

const (
	// acceptsPerTurn is how many connections a listener opens in a turn, unless clients give up. Each costs 1.
	acceptsPerTurn = turns.CostPerProcessor
	// connectionCost is for a connection while clients give up. It leaves room for the first request.
	connectionCost = unknownCost
	// arrivalsPerTurn is how many sockets move from the kernel's queue into the lobby in one turn.
	arrivalsPerTurn = 256
	// overflowPerTurn is how many sockets a turn takes although the lobby is full. They are opened at once.
	overflowPerTurn = 16
	// Each turn earns the hosts of nodes passesPerTurn connections that do not wait, up to maxPasses. That covers
	// a node's reconnects, but not a storm of clients that have a node's address.
	passesPerTurn, maxPasses = 2, 64
	// maxLobby bounds the sockets in a lobby, whose unread requests take the kernel's memory.
	maxLobby = 16384
	// sweepInterval is how often a lobby closes the sockets of clients that have left.
	sweepInterval = 500 * time.Millisecond
	// A client that still waits after patientAfter has a long timeout. One in every patientEvery connections
	// is the oldest such client, so that a lasting storm of newer connections cannot keep it out.
	patientAfter = 3 * time.Second
	patientEvery = 2
	// peekBytes exceeds what the kernel buffers by default for a socket that has never been read.
	peekBytes = 256 << 10
)

// arrival is an accepted connection that is only a socket so far.
type arrival struct {
	socket socket
	from   netip.AddrPort
	at     time.Time
	// hasRecords is set if the client has left, but has sent records with acks=0.
	hasRecords bool
}

// open consumes the socket, and returns its connection.
func (a arrival) open() (net.Conn, error) {
	nc, err := a.socket.open()
	if err == nil && nc.RemoteAddr() == nil {
		nc = resetConn{nc, net.TCPAddrFromAddrPort(a.from)}
	}
	return nc, err
}

// resetConn is a connection that its peer has reset. The kernel no longer knows the peer's address, but still has
// its bytes, which may be records with acks=0.
type resetConn struct {
	net.Conn
	remote net.Addr
}

func (c resetConn) RemoteAddr() net.Addr { return c.remote }

// lobby paces the new connections of a listener. Only the goroutine of Serve uses it.
//
// To open, read and close a connection costs as much as a request, so a storm of reconnects could take all CPU
// time. The surplus cannot stay in the kernel's queue, because a node that reconnects would wait behind it. So
// a listener that has had to wait for its turn moves that queue into the lobby, at a fifth of the cost. The
// hosts of nodes pass at once. The other connections are opened newest first. While clients give up on their
// requests, each round opens only as many as it can serve beside the established connections.
type lobby struct {
	server *Server
	ln     net.Listener
	// queue is the kernel's queue of ln. It is nil if the lobby cannot take sockets from it.
	queue *acceptQueue

	// allowance is how many connections may still be opened in the current turn.
	allowance int
	// passes is how many connections from the hosts of nodes may still skip the wait.
	passes int
	// reserved is the result of the last Connections.reserveWaiting.
	reserved int
	// passing are opened before the next turn, whatever the allowance.
	passing []arrival
	// waiting is sorted by time of arrival.
	waiting []arrival
	// chosen counts the connections that have left waiting.
	chosen    int
	lastSweep time.Time
	// peeked is a buffer of peekBytes. It is nil while nobody waits.
	peeked []byte
}

func newLobby(s *Server, ln net.Listener) *lobby {
	return &lobby{server: s, ln: ln, queue: acceptQueueOf(ln), allowance: acceptsPerTurn - 1, passes: maxPasses}
}

// accept returns the next connection that the server should serve.
func (l *lobby) accept(ctx context.Context) (net.Conn, error) {
	for l.server.cfg.Turns != nil {
		var next arrival
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case len(l.passing) > 0:
			next, l.passing = l.passing[0], l.passing[1:]
		case l.allowance == 0:
			l.awaitTurn(ctx)
			continue
		case len(l.waiting) == 0:
			l.allowance--
			l.release()
			return l.ln.Accept()
		default:
			now := time.Now()
			if next = l.choose(now); next.socket.hasClosed() && l.dropIfUnwanted(&next, now) {
				continue
			}
			l.allowance--
		}
		return next.open()
	}
	return l.ln.Accept()
}

// awaitTurn renews the allowance. Under overload, it also fills and sweeps the lobby.
func (l *lobby) awaitTurn(ctx context.Context) {
	scheduler := l.server.cfg.Turns
	l.passes = min(l.passes+passesPerTurn, maxPasses)
	if len(l.waiting) == 0 && scheduler.TryTake(acceptsPerTurn) {
		l.allowance = acceptsPerTurn
		return
	}
	l.allowance = acceptsPerTurn
	work := turns.Work{Class: turns.Accept, Cost: acceptsPerTurn, Connections: len(l.waiting)}
	// A patient client connects once, so a delay would save nothing. Each client that gives up slows one turn.
	if l.queue != nil && scheduler.TakeDeparture() {
		// The listener gets one turn in each round of a backlog, and a round is larger with more processors.
		l.allowance = max(1, scheduler.Processors()/2)
		work.Cost = l.allowance * connectionCost
	}
	if scheduler.Await(ctx, work) != nil || l.queue == nil {
		return // The caller checks ctx.
	}
	now := time.Now()
	if now.Sub(l.lastSweep) >= sweepInterval {
		l.sweep(now)
	}
	l.fill(now)
}

// fill takes sockets from the kernel's queue.
func (l *lobby) fill(now time.Time) {
	l.reserved = l.server.cfg.Connections.reserveWaiting(l.reserved, min(len(l.waiting)+arrivalsPerTurn, maxLobby))
	l.queue.take(max(l.reserved-len(l.waiting), overflowPerTurn), func(s socket, from netip.AddrPort) {
		a := arrival{socket: s, from: from, at: now}
		if l.passes > 0 && l.server.cfg.Turns.IsNodeHost(from.Addr()) {
			l.passes--
			l.passing = append(l.passing, a)
		} else {
			l.waiting = append(l.waiting, a)
		}
	})
	// The limits of Connections decide about the sockets for which the lobby has no room.
	if len(l.waiting) > l.reserved {
		l.passing, l.waiting = append(l.passing, l.waiting[l.reserved:]...), l.waiting[:l.reserved]
	}
}

// release frees the reservation and the memory of a lobby in which nobody waits.
func (l *lobby) release() {
	if l.reserved > 0 {
		l.reserved = l.server.cfg.Connections.reserveWaiting(l.reserved, 0)
	}
	l.waiting, l.peeked = nil, nil
}

// choose removes the connection that is next. It is usually the newest, whose client has the most time left.
func (l *lobby) choose(now time.Time) (next arrival) {
	l.chosen++
	if l.chosen%patientEvery == 0 && now.Sub(l.waiting[0].at) >= patientAfter {
		next, l.waiting = l.waiting[0], l.waiting[1:]
		return next
	}
	last := len(l.waiting) - 1
	next, l.waiting = l.waiting[last], l.waiting[:last]
	return next
}

// sweep closes the sockets of the clients that have left.
func (l *lobby) sweep(now time.Time) {
	l.lastSweep = now
	kept := l.waiting[:0]
	for i, hasClosed := range closedAmong(l.waiting) {
		if a := l.waiting[i]; !hasClosed || !l.dropIfUnwanted(&a, now) {
			kept = append(kept, a)
		}
	}
	l.waiting = kept
}

// dropIfUnwanted closes a socket whose peer has closed, and reports true. It keeps the socket if the client
// has not been kept waiting, or has sent records that need no response.
func (l *lobby) dropIfUnwanted(a *arrival, now time.Time) bool {
	if a.hasRecords || now.Sub(a.at) < turns.ImpatientAfter {
		return false
	}
	// With TLS or SASL, a client cannot send records before it has had a response.
	if security := &l.server.cfg.Security; security.TLS == nil && security.SASL == nil {
		if l.peeked == nil {
			l.peeked = make([]byte, peekBytes)
		}
		n := a.socket.peek(l.peeked)
		if a.hasRecords = n == len(l.peeked) || !allExpectResponses(l.peeked[:n]); a.hasRecords {
			return false
		}
	}
	a.socket.close()
	l.server.cfg.Turns.AddDeparture()
	return true
}

// allExpectResponses reports whether each complete frame at the start of a stream expects a response.
func allExpectResponses(stream []byte) bool {
	for len(stream) >= 4 {
		size := int(frameSize(stream))
		if stream = stream[4:]; size < 0 || size > len(stream) {
			break
		}
		if !expectsResponse(stream[:size]) {
			return false
		}
		stream = stream[size:]
	}
	return true
}

// empty opens the connections of the lobby whose clients are still waiting or have sent records, and passes them
// to a callback.
func (l *lobby) empty(serve func(net.Conn)) {
	l.sweep(time.Now())
	for _, a := range slices.Concat(l.passing, l.waiting) {
		if nc, err := a.open(); err == nil { // After an error, the client connects again.
			serve(nc)
		}
	}
	l.passing = nil
	l.release()
}
