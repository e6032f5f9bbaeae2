package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/turns"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

// The costs are estimates, in the unit of package turns. They only decide how much work a round admits.
const (
	// timePerCost is the CPU time of a small request, and bytesPerCost is how many bytes take as long.
	timePerCost  = 50 * time.Microsecond
	bytesPerCost = 64 << 10
	// handshakeCost is for each read of a TLS handshake, since any read may be followed by a signature.
	handshakeCost = turns.CostPerProcessor / 2
	// unknownCost is for the first requests, which may verify a password, list all topics or decompress records.
	unknownCost = turns.CostPerProcessor / 8
	// heavyCost is the least cost of a request that waits in the queue for heavy work.
	heavyCost = turns.CostPerProcessor / 4
)

const (
	// startingTurns is the most turns that take a client through its login, and up to its first records.
	startingTurns = 12
	// busyWithin is the longest pause between two requests of a busy connection.
	busyWithin = 100 * time.Millisecond
	// maxRequestsPerTurn lets the Produce requests that a client has in flight share a turn, and so a write.
	maxRequestsPerTurn = wire.MaxBatchesInFlight
	// bytesPerWriteTurn is how much of a response is written before the next turn.
	bytesPerWriteTurn = 1 << 20
)

// errNoTurn ends a connection whose work has not had its turn. That is no fault of the client, and no failed login.
var errNoTurn = errors.New("the connection has ended before its turn")

// errAbandoned is errNoTurn for a client that has left.
var errAbandoned = fmt.Errorf("%w: %w", errNoTurn, io.EOF)

// turnHistory is what a connection's reader goroutine knows of its earlier turns.
type turnHistory struct {
	// turns counts up to startingTurns.
	turns int
	// followers counts the latest requests that were handled right after their predecessors.
	followers int
	// took is how long the decoding and the handlers of the last two requests took, the newer first. It is
	// zero until the connection has finished its start.
	took [2]time.Duration
	// waited is how long the current handler has spent in BeginWait, which is the work of other connections.
	waited time.Duration
	// hasLeft is set once a request has been skipped because its client had left.
	hasLeft bool
}

func (h *turnHistory) noteHandled(took time.Duration) {
	if h.turns >= startingTurns {
		h.took = [2]time.Duration{took - h.waited, h.took[0]}
	}
	h.waited = 0
}

// nextClass counts a turn, and returns its class. pause is the time since the connection's last activity.
func (h *turnHistory) nextClass(pause time.Duration) turns.Class {
	switch {
	case h.turns == 0:
		h.turns++
		return turns.Login
	case h.turns < startingTurns:
		h.turns++
		return turns.Starting
	// A single slow request proves little, because the whole process may have been paused during it.
	case min(h.took[0], cmp.Or(h.took[1], h.took[0])) >= heavyCost*timePerCost:
		return turns.Heavy
	case pause >= busyWithin:
		return turns.Quiet
	}
	return turns.Busy
}

// requestCost expects a request to take as long as the last request did, because a small request can
// cause much work. That time may include a wait for a disk or a lock, so it counts only up to a limit.
func (h *turnHistory) requestCost(bytes int) int {
	if h.took[0] == 0 {
		return max(costOf(bytes), unknownCost)
	}
	return max(costOf(bytes), min(int(h.took[0]/timePerCost), turns.CostPerProcessor))
}

func costOf(bytes int) int { return 1 + bytes/bytesPerCost }

// hasTurn charges work to Config.Turns, and reports whether it may begin at once.
func (c *Conn) hasTurn(cost int) bool {
	scheduler := c.server.cfg.Turns
	return scheduler == nil || c.isNode.Load() || scheduler.TryTake(cost)
}

func (c *Conn) hasLeft() bool { return peerHasClosed(c.netConn) }

// awaitTurn waits for the turn that hasTurn has refused.
func (c *Conn) awaitTurn(ctx context.Context, work turns.Work) error {
	work.From = c.Address()
	err := c.server.cfg.Turns.Await(ctx, work)
	c.noteActivity() // The wait was no pause of the client.
	switch {
	case errors.Is(err, turns.ErrUnwanted):
		return errAbandoned
	case err != nil:
		return fmt.Errorf("%w: %w", errNoTurn, err)
	}
	return nil
}

// awaitRequestTurn waits until a frame may be handled. pause is the time since the connection's last activity.
func (c *Conn) awaitRequestTurn(ctx context.Context, f *frame, pause time.Duration) error {
	if c.history.turns < startingTurns && carriesRecords(f.bytes) {
		c.history.turns, pause = startingTurns, busyWithin // The requests of its start do not make a client busy.
	}
	if c.history.hasLeft && expectsResponse(f.bytes) {
		return errAbandoned
	}
	work := turns.Work{Class: c.history.nextClass(pause), Cost: c.history.requestCost(len(f.bytes))}
	if c.hasTurn(work.Cost) || c.history.followers%maxRequestsPerTurn != 0 {
		return nil
	}
	if c.unanswered.Load() == 0 {
		if err := c.writeHeld(); err != nil {
			return err
		}
	}
	if c.history.took[0] == 0 {
		work.Overtaken = turns.Heavy // The connection has not shown that its requests are light.
	}
	if expectsResponse(f.bytes) {
		work.IsUnwanted = c.hasLeft
	}
	return c.awaitTurn(ctx, work)
}

// carriesRecords reports whether a request is Produce or Fetch, with which a client has finished its start.
func carriesRecords(request []byte) bool {
	r := kbin.Reader{Src: request}
	key := r.Int16()
	return key == protocol.KeyProduce || key == kmsg.Fetch.Int16()
}

// expectsResponse reports whether a client that has left has given up on a request. It is false only for
// Produce with acks=0.
func expectsResponse(request []byte) bool {
	const firstFlexibleVersion = 9
	h, body, err := protocol.ParseRequestHeader(request)
	if err != nil || h.Key != protocol.KeyProduce {
		return true
	}
	r := kbin.Reader{Src: body}
	if h.Version >= firstFlexibleVersion { // The transactional ID precedes the acks.
		r.UnsafeCompactNullableString()
	} else {
		r.UnsafeNullableString()
	}
	return r.Int16() != 0
}

// awaitResponseTurn waits until a response may be written, and reports whether it had to wait.
func (c *Conn) awaitResponseTurn(ctx context.Context, class turns.Class, bytes int) (hasWaited bool) {
	if c.hasTurn(costOf(bytes)) {
		return false
	}
	for _, l := range c.writing {
		l.working() // The client is not the cause of this wait.
	}
	// A shutdown still writes the responses that it owes. If the client has left, the write fails.
	_ = c.awaitTurn(ctx, turns.Work{Class: class, Cost: costOf(bytes)})
	return true
}

// BeginWait tells the server that the request's Handler, before it returns, waits for CPU time, such as for a
// decoder. The wait then counts as an overload. The result ends the wait, and reports whether the client has given
// up on the request meanwhile. A producer with acks=0 never gives up, because it need not stay.
func (r *Request) BeginWait() (end func() (hasLeft bool)) {
	c := r.Conn
	if c.server == nil || c.server.cfg.Turns == nil {
		return func() bool { return false }
	}
	endWait, began := c.server.cfg.Turns.BeginWait(), time.Now()
	return func() bool {
		c.history.waited += time.Since(began)
		if endWait() && c.hasLeft() {
			c.history.hasLeft = true // The client's later batches must not overtake this batch.
		}
		produce, isProduce := r.Body.(*kmsg.ProduceRequest)
		return c.history.hasLeft && (!isProduce || produce.Acks != 0)
	}
}

// handshakeConn takes a turn after each read of a TLS handshake. A peer that sends nothing takes none.
type handshakeConn struct {
	net.Conn
	// awaitTurn is nil after the handshake, because TLS keeps reading through this connection.
	awaitTurn func() error
}

func (h *handshakeConn) Read(p []byte) (int, error) {
	n, err := h.Conn.Read(p)
	if n > 0 && h.awaitTurn != nil {
		if err := h.awaitTurn(); err != nil {
			return 0, err
		}
	}
	return n, err
}

// awaitHandshakeTurn waits until the next step of the TLS handshake may run.
func (c *Conn) awaitHandshakeTurn(ctx context.Context) error {
	class := c.history.nextClass(0)
	if c.hasTurn(handshakeCost) {
		return nil
	}
	return c.awaitTurn(ctx, turns.Work{Class: class, Cost: handshakeCost, IsUnwanted: c.hasLeft})
}
