//go:build integration

package harness

import (
	"context"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/nodelog"
)

// Mapping is a published port: a TCP proxy in front of a listener. Like Docker's, it
// accepts a connection and then closes it if the listener is down.
type Mapping struct {
	Address string // where it listens
	home    string // the listener behind it
	t       *testing.T
	dial    dialFunc
	line    line
	running sync.WaitGroup

	mu     sync.Mutex
	target string
	links  map[*link]bool // nil once the test has ended
}

// link is one proxied connection.
type link struct {
	near, far net.Conn
	silent    atomic.Bool
}

type dialFunc func(ctx context.Context, address string) (net.Conn, error)

// mapAt listens at an address, whose port may be 0. It connects to target with dial, or with
// plain TCP if that is nil.
func mapAt(t *testing.T, address, target string, dial dialFunc) *Mapping {
	t.Helper()
	listener, err := net.Listen("tcp", address)
	check.NoError(t, err)
	if strings.HasSuffix(address, ":0") {
		address = listener.Addr().String()
	}
	if dial == nil {
		dial = func(ctx context.Context, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", address)
		}
	}
	m := &Mapping{Address: address, t: t, dial: dial, home: target, target: target, links: make(map[*link]bool)}
	m.running.Go(func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			m.running.Go(func() { m.serve(near) })
		}
	})
	t.Cleanup(func() {
		nodelog.Fault(t) // The nodes may outlive the mapping.
		listener.Close()
		m.mu.Lock()
		m.resetLocked()
		m.links = nil
		m.mu.Unlock()
		m.running.Wait()
	})
	return m
}

// RouteTo sends new connections to the listener behind other. RouteTo(m) undoes it.
func (m *Mapping) RouteTo(other *Mapping) {
	nodelog.Fault(m.t)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.target = other.home
}

// Reset closes the open connections.
func (m *Mapping) Reset() {
	nodelog.Fault(m.t)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.resetLocked()
}

func (m *Mapping) resetLocked() {
	for l := range m.links {
		l.near.Close()
		l.far.Close()
	}
	clear(m.links)
}

// Stall makes the open connections drop all data without closing, as a NAT does that has
// lost its state. New connections work.
func (m *Mapping) Stall() {
	nodelog.Fault(m.t)
	m.mu.Lock()
	defer m.mu.Unlock()
	for l := range m.links {
		l.silent.Store(true)
	}
}

// Limit bounds the bytes per second of all connections together; 0 is no limit.
func (m *Mapping) Limit(bytes int) {
	nodelog.Fault(m.t)
	m.line.set(0, bytes)
}

// Connections counts the connections that were forwarded since the last Reset.
func (m *Mapping) Connections() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.links)
}

func (m *Mapping) serve(near net.Conn) {
	m.mu.Lock()
	target := m.target
	m.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	far, err := m.dial(ctx, target)
	if err != nil {
		near.Close()
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.links == nil {
		near.Close()
		far.Close()
		return
	}
	l := &link{near: near, far: far}
	m.links[l] = true
	m.running.Go(func() { m.forward(l, far, near) })
	m.running.Go(func() { m.forward(l, near, far) })
}

func (m *Mapping) forward(l *link, to, from net.Conn) {
	buf := make([]byte, 16<<10)
	for {
		n, err := from.Read(buf)
		if l.silent.Load() {
			return
		}
		if err == nil {
			sent, _ := m.line.take(n)
			time.Sleep(time.Until(sent))
			_, err = to.Write(buf[:n])
		}
		if err != nil {
			to.Close()
			from.Close()
			return
		}
	}
}
