package raftlog

import (
	"errors"
	"net"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
)

// The library sets one deadline for a whole RPC on the sending side, which a slow link
// never meets, and none on the receiving side, where a stalled snapshot blocks the main
// loop. The connections below time out on lack of progress instead. Both rely on there
// being one RPC at a time on a connection.
const (
	// receiveStall is how long a partly received request may make no progress.
	receiveStall = 4 * time.Second
	// writeChunk is the unit of progress when sending.
	writeChunk = 64 << 10
	// Written bytes wait in socket buffers and proxies, where the sender cannot see them
	// move. It allows time for up to maxBuffered bytes at assumedRate bytes per second.
	maxBuffered = 8 << 20
	assumedRate = 256 << 10
	// maxSlowdown is how often timeouts may halve the assumed rate: down to 8 KiB/s.
	maxSlowdown = 5
)

// inboundConn is an accepted connection. It may be idle between requests for any time.
type inboundConn struct {
	*stream
	receiving bool // part of a request has arrived, and no response has been sent
}

func (c *inboundConn) Read(p []byte) (int, error) {
	var deadline time.Time
	if c.receiving {
		deadline = time.Now().Add(receiveStall)
	}
	_ = c.SetReadDeadline(deadline) // it fails on a closed connection, and so does Read
	n, err := c.Conn.Read(p)
	c.receiving = true
	c.used.Store(wait.Stamp(time.Now()))
	if errors.Is(err, os.ErrDeadlineExceeded) {
		_ = c.Conn.Close() // otherwise the library would wait again, to drain the snapshot
	}
	return n, err
}

func (c *inboundConn) Write(p []byte) (int, error) {
	c.receiving = false
	_ = c.SetWriteDeadline(time.Now().Add(receiveStall))
	return c.Conn.Write(p)
}

// outboundConn is a connection that this node opened.
type outboundConn struct {
	net.Conn
	timeout  time.Duration // for an RPC without data
	slowdown *atomic.Int32 // halvings of assumedRate, shared by all connections to the peer
	pending  int           // bytes written since the last response
	began    time.Time     // when the first of them was written
}

// Write also replaces the library's deadline, as Read does.
func (c *outboundConn) Write(p []byte) (written int, err error) {
	if c.pending == 0 {
		c.began = time.Now()
	}
	for chunk := range slices.Chunk(p, writeChunk) {
		c.pending += len(chunk)
		_ = c.SetWriteDeadline(time.Now().Add(c.allowance(min(c.pending, maxBuffered))))
		n, err := c.Conn.Write(chunk)
		written += n
		if err != nil {
			c.adapt(err)
			return written, err
		}
	}
	return written, nil
}

// Read allows time for all pending bytes, because the peer restores a snapshot before
// it responds.
func (c *outboundConn) Read(p []byte) (int, error) {
	_ = c.SetReadDeadline(time.Now().Add(c.allowance(c.pending)))
	n, err := c.Conn.Read(p)
	c.adapt(err)
	c.pending = 0
	return n, err
}

func (c *outboundConn) allowance(bytes int) time.Duration {
	return c.timeout + time.Duration(bytes)*(time.Second/assumedRate)<<c.slowdown.Load()
}

// adapt adjusts the assumed rate to the outcome of a large RPC.
func (c *outboundConn) adapt(err error) {
	slowdown := c.slowdown.Load()
	switch {
	case c.pending < assumedRate>>maxSlowdown:
	case errors.Is(err, os.ErrDeadlineExceeded):
		c.slowdown.Store(min(slowdown+1, maxSlowdown))
	case err == nil && time.Since(c.began) < c.allowance(c.pending)/4:
		c.slowdown.Store(max(slowdown-1, 0))
	}
}
