package simnet

import (
	"bytes"
	"io"
	"net"
	"os"
	"slices"
	"syscall"
	"time"
)

// Conn is one end of a connection.
type Conn struct {
	network *Network
	process *Process
	port    int
	peer    *Conn
	changed signal
	// isWriting keeps the bytes of concurrent writes apart, as a socket does. A wait for a mutex would stop the bubble's clock.
	isWriting bool

	incoming      []segment // in the order of their arrival
	incomingBytes int
	isClosed      bool
	// hasUnansweredBytes is set if this end has sent bytes to a peer that will never read them.
	hasUnansweredBytes bool

	readDeadline, writeDeadline time.Time
}

// segment is data, or the end of the stream.
type segment struct {
	data []byte
	// end is io.EOF for a FIN, and ECONNRESET for a reset.
	end error
	// arrival is zero while the link is cut.
	arrival time.Time
}

func (s segment) hasArrived() bool { return !s.arrival.IsZero() && !s.arrival.After(time.Now()) }

func (c *Conn) incomingLink() link { return link{c.peer.process.host, c.process.host} }

// receive puts a segment on its way to this end.
func (c *Conn) receive(s segment) {
	c.incoming = append(c.incoming, s)
	c.incomingBytes += len(s.data)
	c.releaseHeld()
}

// releaseHeld gives each segment that waits for the link its time of arrival, if the link is open.
func (c *Conn) releaseHeld() {
	if !c.network.isOpenLocked(c.incomingLink()) {
		return
	}
	var previous time.Time
	for i := range c.incoming {
		s := &c.incoming[i]
		if s.arrival.IsZero() {
			if s.arrival = time.Now().Add(c.network.delayLocked(c.incomingLink())); s.arrival.Before(previous) {
				s.arrival = previous
			}
			c.changed.notify()
		}
		previous = s.arrival
	}
}

func (c *Conn) holdInFlight() {
	for i, s := range c.incoming {
		if !s.hasArrived() {
			c.incoming[i].arrival = time.Time{}
		}
	}
}

// maybeResetByPeer lets the peer's host reply with a reset to bytes for a socket that it no longer has.
func (c *Conn) maybeResetByPeer() {
	if c.hasUnansweredBytes && c.network.isOpenLocked(c.peer.incomingLink()) {
		c.hasUnansweredBytes = false
		c.receive(segment{end: syscall.ECONNRESET})
	}
}

// reset returns the first reset that is on its way to this end or has arrived, or the zero segment.
func (c *Conn) reset() segment {
	if i := slices.IndexFunc(c.incoming, func(s segment) bool { return s.end == syscall.ECONNRESET }); i >= 0 {
		return c.incoming[i]
	}
	return segment{}
}

func hasExpired(deadline time.Time) bool { return !deadline.IsZero() && !deadline.After(time.Now()) }

func (c *Conn) Read(p []byte) (int, error) {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	for {
		var next segment
		if len(c.incoming) > 0 {
			next = c.incoming[0]
		}
		switch {
		case c.isClosed:
			return 0, c.failure("read", net.ErrClosed)
		case hasExpired(c.readDeadline):
			return 0, c.failure("read", os.ErrDeadlineExceeded)
		case len(p) == 0:
			return 0, nil
		case !next.hasArrived():
			c.network.awaitLocked(c.changed.next(), nil, next.arrival, c.readDeadline)
		case next.end == io.EOF:
			return 0, io.EOF
		case next.end != nil:
			return 0, c.failure("read", os.NewSyscallError("read", next.end))
		default:
			return c.takeArrived(p), nil
		}
	}
}

func (c *Conn) takeArrived(p []byte) (n int) {
	for n < len(p) && len(c.incoming) > 0 && c.incoming[0].hasArrived() && c.incoming[0].end == nil {
		s := &c.incoming[0]
		copied := copy(p[n:], s.data)
		n += copied
		if s.data = s.data[copied:]; len(s.data) == 0 {
			c.incoming = c.incoming[1:]
		}
	}
	c.incomingBytes -= n
	c.peer.changed.notify()
	return n
}

func (c *Conn) Write(p []byte) (n int, err error) {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	for c.isWriting {
		c.network.awaitLocked(c.changed.next(), nil)
	}
	c.isWriting = true
	defer func() {
		c.isWriting = false
		c.changed.notify()
	}()
	for {
		room := c.network.cfg.BufferBytes - c.peer.incomingBytes
		switch {
		case c.isClosed:
			return n, c.failure("write", net.ErrClosed)
		case hasExpired(c.writeDeadline):
			return n, c.failure("write", os.ErrDeadlineExceeded)
		case c.reset().hasArrived():
			return n, c.failure("write", os.NewSyscallError("write", syscall.EPIPE))
		case n == len(p):
			return n, nil
		case room == 0:
			c.network.awaitLocked(c.changed.next(), nil, c.reset().arrival, c.writeDeadline)
		default:
			data := bytes.Clone(p[n:min(len(p), n+room)])
			c.send(data)
			if n += len(data); n == len(p) {
				return n, nil
			}
		}
	}
}

func (c *Conn) send(data []byte) {
	if sent := c.network.cfg.Sent; sent != nil {
		sent(c.process.host.name, c.peer.process.host.name, data)
	}
	c.peer.receive(segment{data: data})
	if c.peer.isClosed {
		c.hasUnansweredBytes = true
		c.maybeResetByPeer()
	}
}

// Close sends a FIN, or a reset if this end has not read everything.
func (c *Conn) Close() error {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	if c.isClosed {
		return c.failure("close", net.ErrClosed)
	}
	c.closeLocked()
	return nil
}

func (c *Conn) closeLocked() {
	c.isClosed = true
	c.network.conns = slices.DeleteFunc(c.network.conns, func(open *Conn) bool { return open == c })
	c.changed.notify()
	hasUnread := slices.ContainsFunc(c.incoming, func(s segment) bool { return s.hasArrived() && len(s.data) > 0 })
	if !c.process.host.isOff && !hasUnread {
		c.peer.receive(segment{end: io.EOF})
	}
	c.peer.hasUnansweredBytes = c.incomingBytes > 0
	c.peer.maybeResetByPeer()
}

// Reset resets both ends at once, as a firewall does. The bytes that have not arrived are lost.
func (c *Conn) Reset() {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	for _, end := range []*Conn{c, c.peer} {
		end.incoming = slices.DeleteFunc(end.incoming, func(s segment) bool { return !s.hasArrived() })
		end.incoming = append(end.incoming, segment{end: syscall.ECONNRESET, arrival: time.Now()})
		end.changed.notify()
	}
}

// PeerHasClosed reports whether a FIN or a reset has arrived, also behind unread bytes, as POLLRDHUP does.
func (c *Conn) PeerHasClosed() bool {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	return slices.ContainsFunc(c.incoming, func(s segment) bool { return s.end != nil && s.hasArrived() })
}

func (c *Conn) failure(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}

func (c *Conn) LocalAddr() net.Addr  { return &net.TCPAddr{IP: c.process.host.ip, Port: c.port} }
func (c *Conn) RemoteAddr() net.Addr { return c.peer.LocalAddr() }

func (c *Conn) SetDeadline(t time.Time) error {
	return c.setDeadlines(t, &c.readDeadline, &c.writeDeadline)
}
func (c *Conn) SetReadDeadline(t time.Time) error  { return c.setDeadlines(t, &c.readDeadline) }
func (c *Conn) SetWriteDeadline(t time.Time) error { return c.setDeadlines(t, &c.writeDeadline) }

func (c *Conn) setDeadlines(t time.Time, deadlines ...*time.Time) error {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	if c.isClosed {
		return c.failure("set", net.ErrClosed)
	}
	for _, deadline := range deadlines {
		*deadline = t
	}
	c.changed.notify()
	return nil
}
