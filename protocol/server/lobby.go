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
	// maxLobby bounds the sockets in a lobby, whose unread requests take the kernel's memory.
	maxLobby = 16384
	// sweepInterval is how often a lobby closes the sockets of clients that have left.
	sweepInterval = 500 * time.Millisecond
	// A client that still waits after patientAfter has a long timeout. One in every patientEvery connections
	// is the oldest such client, so that a lasting storm of newer connections cannot keep it out.
	patientAfter = 3 * time.Second
	patientEvery = 4
	// peekBytes exceeds what the kernel buffers by default for a socket that has never been read.
	peekBytes = 256 << 10
)

// arrival is an accepted connection that is only a socket so far.
type arrival struct {
	socket socket
	at     time.Time
	// hasRecords is set if the client has left, but has sent records with acks=0.
	hasRecords bool
}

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
	return &lobby{server: s, ln: ln, queue: acceptQueueOf(ln), allowance: acceptsPerTurn - 1}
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
			l.waiting, l.peeked = nil, nil
			return l.ln.Accept()
		default:
			now := time.Now()
			if next = l.choose(now); next.socket.hasClosed() && l.dropIfUnwanted(&next, now) {
				continue
			}
			l.allowance--
		}
		if nc, err := next.socket.open(); nc != nil || err != nil {
			return nc, err
		}
	}
	return l.ln.Accept()
}

// awaitTurn renews the allowance. Under overload, it also fills and sweeps the lobby.
func (l *lobby) awaitTurn(ctx context.Context) {
	scheduler := l.server.cfg.Turns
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
	l.fill(now)
	if now.Sub(l.lastSweep) >= sweepInterval {
		l.sweep(now)
	}
	// The limits of Connections decide about those for which the lobby has no room.
	if room := min(maxLobby, l.server.cfg.Connections.spare()/2); len(l.waiting) > room {
		l.passing, l.waiting = append(l.passing, l.waiting[room:]...), l.waiting[:room]
	}
}

// fill takes sockets from the kernel's queue.
func (l *lobby) fill(now time.Time) {
	l.queue.take(arrivalsPerTurn, func(s socket, from netip.Addr) {
		if a := (arrival{socket: s, at: now}); l.server.cfg.Turns.IsNodeHost(from) {
			l.passing = append(l.passing, a)
		} else {
			l.waiting = append(l.waiting, a)
		}
	})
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

// empty opens all connections of the lobby, and passes them to a callback.
func (l *lobby) empty(serve func(net.Conn)) {
	for _, a := range slices.Concat(l.passing, l.waiting) {
		if nc, _ := a.socket.open(); nc != nil { // After an error, the client connects again.
			serve(nc)
		}
	}
	l.passing, l.waiting = nil, nil
}
