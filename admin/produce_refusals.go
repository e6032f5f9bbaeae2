package admin

import (
	"encoding/binary"
	"errors"
	"net"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// refusals remembers the errors in Produce responses. franz-go drops their messages, retries some of them
// until its timeout, and has no hook that shows them, so they are read from its connections.
type refusals struct {
	last atomic.Pointer[error]

	mu     sync.Mutex
	byCode map[int16]error
}

func (r *refusals) add(code int16, message *string) {
	err := convert(kerr.ErrorForCode(code), text(message))
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byCode == nil {
		r.byCode = make(map[int16]error)
	}
	r.byCode[code] = err
	// The batches after a refused one are out of order, which would hide the cause.
	if code != kerr.OutOfOrderSequenceNumber.Code || r.last.Load() == nil {
		r.last.Store(&err)
	}
}

// withMessage returns the broker's refusal that has the code of an error of franz-go, or nil.
func (r *refusals) withMessage(err error) error {
	known, ok := errors.AsType[*kerr.Error](err)
	if !ok {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.byCode[known.Code]
}

// refusalConn is a producer's connection. franz-go writes each request in one call.
type refusalConn struct {
	net.Conn
	refusals *refusals
	unread   []byte // the beginning of a response; only Read uses it

	mu       sync.Mutex
	versions map[int32]int16 // of the Produce requests in flight, by correlation ID
}

func (r *refusals) watch(conn net.Conn) net.Conn {
	return &refusalConn{Conn: conn, refusals: r, versions: map[int32]int16{}}
}

func (c *refusalConn) Write(p []byte) (int, error) {
	header := kbin.Reader{Src: p}
	size, key, version, id := header.Int32(), header.Int16(), header.Int16(), header.Int32()
	if header.Ok() && int(size) == len(p)-4 && key == kmsg.Produce.Int16() {
		c.mu.Lock()
		c.versions[id] = version
		c.mu.Unlock()
	}
	return c.Conn.Write(p)
}

func (c *refusalConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	for c.unread = append(c.unread, p[:n]...); len(c.unread) >= 4; {
		end := 4 + int64(binary.BigEndian.Uint32(c.unread))
		if end > int64(len(c.unread)) {
			break
		}
		c.inspect(c.unread[4:end])
		c.unread = c.unread[end:]
	}
	return n, err
}

// inspect notes the errors of a response, if it is one to a Produce request.
func (c *refusalConn) inspect(frame []byte) {
	r := kbin.Reader{Src: frame}
	id := r.Int32()
	c.mu.Lock()
	version, ok := c.versions[id]
	delete(c.versions, id)
	c.mu.Unlock()
	if !ok {
		return
	}
	resp := kmsg.ProduceResponse{Version: version}
	if resp.IsFlexible() {
		kmsg.SkipTags(&r)
	}
	if resp.ReadFrom(r.Src) != nil {
		return // franz-go reports it
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 {
				c.refusals.add(p.ErrorCode, p.ErrorMessage)
			}
		}
	}
}
