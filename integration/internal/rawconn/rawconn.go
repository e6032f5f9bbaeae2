// Package rawconn is a connection to a node without a client library. It sends any version of a
// request, or any bytes, and never retries. Its Relay stands between a client and a node, where a
// test can observe, change, hold or drop their requests and responses.
package rawconn

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// Conn is a connection on which requests may be pipelined. One goroutine at a time may use it.
type Conn struct {
	net.Conn
	Timeout time.Duration // of each send and each receive

	lastID  int32
	waiting []kmsg.Request // sent and not yet answered, oldest first
}

// Dial opens a connection that is closed with the test.
func Dial(t testing.TB, address string, timeout time.Duration) (*Conn, error) {
	conn, err := net.DialTimeout("tcp", address, timeout)
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { conn.Close() })
	return &Conn{Conn: conn, Timeout: timeout}, nil
}

// Frame puts the size before a header and a body.
func Frame(body []byte) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...)
}

// Send sends a request in the version that it has.
func (c *Conn) Send(req kmsg.Request) error {
	c.lastID++
	c.waiting = append(c.waiting, req)
	_ = c.SetDeadline(time.Now().Add(c.Timeout)) // A closed connection fails the write too.
	if _, err := c.Write(Frame(req.AppendTo(protocol.AppendRequestHeader(nil, req.Key(), req.GetVersion(), c.lastID, "raw")))); err != nil {
		return fmt.Errorf("send %s: %w", describe(req), err)
	}
	return nil
}

// ReceiveBody returns the undecoded body of the response to the oldest request.
func (c *Conn) ReceiveBody() ([]byte, error) {
	req := c.waiting[0]
	c.waiting = c.waiting[1:]
	_ = c.SetDeadline(time.Now().Add(c.Timeout)) // A closed connection fails the read too.
	frame, err := ReadFrame(c)
	if err != nil {
		return nil, fmt.Errorf("read the response to %s: %w", describe(req), err)
	}
	id, body, err := protocol.ParseResponseHeader(frame, req.Key(), req.GetVersion())
	if want := c.lastID - int32(len(c.waiting)); err != nil || id != want {
		return nil, fmt.Errorf("%w to %s: correlation ID %d, want %d: %v", ErrMalformed, describe(req), id, want, err)
	}
	return body, nil
}

// ErrMalformed marks a response that is incomplete or wrong.
var ErrMalformed = errors.New("malformed response")

// Receive returns the response to the oldest request. After an error it is empty, but not nil.
func (c *Conn) Receive() (kmsg.Response, error) {
	req := c.waiting[0]
	resp := req.ResponseKind()
	body, err := c.ReceiveBody()
	if err != nil {
		return resp, err
	}
	if err := resp.ReadFrom(body); err != nil {
		return resp, fmt.Errorf("%w to %s: %w\n% x", ErrMalformed, describe(req), err, body)
	}
	return resp, nil
}

func describe(req kmsg.Request) string {
	return fmt.Sprintf("%s v%d", kmsg.NameForKey(req.Key()), req.GetVersion())
}

// RoundTrip sends bytes, and returns the next response without its size.
func RoundTrip(conn net.Conn, request []byte, timeout time.Duration) ([]byte, error) {
	if err := conn.SetDeadline(time.Now().Add(timeout)); err != nil {
		return nil, err
	}
	if _, err := conn.Write(request); err != nil {
		return nil, err
	}
	return ReadFrame(conn)
}

// ReadFrame returns the next request or response without its size.
func ReadFrame(from io.Reader) ([]byte, error) {
	var size [4]byte
	if _, err := io.ReadFull(from, size[:]); err != nil {
		return nil, err
	}
	frame := make([]byte, binary.BigEndian.Uint32(size[:]))
	if _, err := io.ReadFull(from, frame); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	return frame, nil
}

// APIVersions is an encoded ApiVersions v0 request with the correlation ID 7.
var APIVersions = []byte{0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 7, 0xff, 0xff}

// Responds reports whether a node responds to ApiVersions on a new connection.
func Responds(address string) bool {
	conn, err := net.DialTimeout("tcp", address, time.Second)
	if err != nil {
		return false
	}
	defer conn.Close()
	response, err := RoundTrip(conn, APIVersions, 5*time.Second)
	return err == nil && len(response) > 4 && binary.BigEndian.Uint32(response) == 7
}

// Accepts reports whether an address accepts TCP connections.
func Accepts(address string) bool {
	conn, err := net.Dial("tcp", address)
	if err == nil {
		conn.Close()
	}
	return err == nil
}
