// Package tlsconn runs TLS over a socket with few system calls, for accepted and for
// outgoing connections.
//
// crypto/tls reads and writes about one record of 16 KiB per system call. A Conn collects
// the records of a large write and sends them together, and it reads ahead while a peer
// sends in bulk. Both buffers are pooled, and an idle connection holds neither.
//
//	conn, err := tlsconn.New(socket, func(nc net.Conn) (*tls.Conn, error) { ... })
//
// Certificates and their verification are up to the handshake function. As with
// crypto/tls, a read may time out and be repeated, but a write that times out leaves the
// connection unusable.
package tlsconn

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"time"
)

const (
	// recordBytes is the most plain text in one TLS record.
	recordBytes = 16 << 10
	// closeWait is how long Close waits for room for the close_notify alert.
	closeWait = 10 * time.Millisecond
)

// ErrSilent marks a handshake that failed before the peer had sent anything.
var ErrSilent = errors.New("the peer sent nothing")

// Conn is a TLS connection after its handshake. One goroutine at a time may read, and one
// may write. Any goroutine may call the other methods.
type Conn struct {
	*tls.Conn
	socket *socket
}

// New runs handshake over nc. The caller closes nc if it fails.
func New(nc net.Conn, handshake func(net.Conn) (*tls.Conn, error)) (*Conn, error) {
	s := newSocket(nc)
	conn, err := handshake(s)
	if err == nil {
		return &Conn{Conn: conn, socket: s}, nil
	}
	s.dropReadAhead()
	switch {
	case !s.received:
		return nil, fmt.Errorf("%w: %w", ErrSilent, err)
	case s.readErr == nil && s.writeErr == nil:
		return nil, refusal{err}
	}
	return nil, err
}

// Write sends p. After an error it is unknown how much the peer has received.
func (c *Conn) Write(p []byte) (int, error) {
	if len(p) <= recordBytes {
		return c.Conn.Write(p)
	}
	if err := c.WriteBuffers(p); err != nil {
		return 0, err
	}
	return len(p), nil
}

// WriteBuffers sends the buffers in order, with as few writes to the socket as possible.
func (c *Conn) WriteBuffers(buffers ...[]byte) error {
	c.socket.cork()
	for _, p := range buffers {
		if _, err := c.Conn.Write(p); err != nil {
			_ = c.socket.uncork() // the first error is the cause
			return err
		}
	}
	return c.socket.uncork()
}

// Socket returns the connection that was passed to New. Use it only to set options.
func (c *Conn) Socket() net.Conn { return c.socket.Conn }

// Close closes the connection. Unlike tls.Conn, it does not wait for a peer that has
// stopped reading.
func (c *Conn) Close() error {
	timer := time.AfterFunc(closeWait, func() { _ = c.socket.Close() })
	defer timer.Stop()
	err := c.Conn.Close()
	c.socket.dropReadAhead()
	return err
}

// refusal is a handshake that failed although the socket worked.
type refusal struct{ error }

func (r refusal) Unwrap() error { return r.error }

// Refused reports whether err means that one side rejected the other's certificate or
// parameters, or that the peer does not speak TLS. Trying again will not help.
func Refused(err error) bool {
	// With TLS 1.3, the alert that rejects a client's certificate comes after its handshake.
	op, ok := errors.AsType[*net.OpError](err)
	_, refused := errors.AsType[refusal](err)
	return refused || (ok && op.Op == "remote error")
}
