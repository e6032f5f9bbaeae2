package telemetry

import (
	"net"
	"net/http"
	"slices"
	"sync"
)

// maxConnections keeps the metrics listener from using up file descriptors.
const maxConnections = 16

// connections closes the least recently active connection when there are too
// many, so that idle clients cannot lock a scraper out.
type connections struct {
	mu   sync.Mutex
	open []net.Conn // least recently active first
}

// track is the server's ConnState hook.
func (c *connections) track(conn net.Conn, state http.ConnState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i := slices.Index(c.open, conn); i >= 0 {
		c.open = slices.Delete(c.open, i, i+1)
	} else if state != http.StateNew {
		return // evicted
	}
	if state != http.StateClosed {
		c.open = append(c.open, conn)
	}
	if len(c.open) > maxConnections {
		_ = c.open[0].Close()
		c.open = slices.Delete(c.open, 0, 1)
	}
}
