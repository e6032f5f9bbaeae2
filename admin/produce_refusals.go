package admin

import (
	"encoding/binary"
	"net"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// refusals remembers the last error in a Produce response. franz-go retries such errors until its
// timeout, and has no hook that shows them, so they are read from its connections.
type refusals struct{ last atomic.Pointer[error] }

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
			// The batches after a refused one are out of order, which would hide the cause.
			if p.ErrorCode != 0 && (p.ErrorCode != kerr.OutOfOrderSequenceNumber.Code || c.refusals.last.Load() == nil) {
				c.refusals.last.Store(new(convert(kerr.ErrorForCode(p.ErrorCode), text(p.ErrorMessage))))
			}
		}
	}
}
