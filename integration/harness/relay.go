//go:build integration

package harness

import (
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/nodelog"
)

// Relay forwards one host's connections to the brokers on other hosts through the test's process,
// which can slow them down. The brokers see the test's address as the sender.
type Relay struct {
	net         *Network
	there, back line

	running sync.WaitGroup
	mu      sync.Mutex
	open    map[io.Closer]bool // listeners and connections; nil once it has ended
}

// Relay routes the new connections from a host to the given brokers through a relay. Open
// connections are not affected.
func (n *Network) Relay(from int32, to ...int32) *Relay {
	n.t.Helper()
	r := &Relay{net: n, open: make(map[io.Closer]bool)}
	n.t.Cleanup(r.end)
	var rules []string
	for _, id := range to {
		listener, err := net.Listen("tcp", n.address(254)+":0")
		check.NoError(n.t, err)
		r.keep(listener)
		address := fmt.Sprintf("%s:%d", n.address(id), BrokerPort)
		rules = append(rules, fmt.Sprintf("ip daddr %s tcp dport %d dnat to %s", n.address(id), BrokerPort, listener.Addr()))
		r.running.Go(func() { r.accept(listener, address) })
	}
	n.load(n.hosts[from], "ip relay", "chain output {\ntype nat hook output priority -100;\n"+strings.Join(rules, "\n")+"\n}")
	return r
}

// Slow delays the data that is sent from now on, and limits all connections together to a number of
// bytes per second in each direction. 0 means no limit.
func (r *Relay) Slow(delay time.Duration, bytes int) {
	nodelog.Fault(r.net.t)
	r.there.set(delay, bytes)
	r.back.set(delay, bytes)
}

func (r *Relay) accept(listener net.Listener, address string) {
	for {
		near, err := listener.Accept()
		if err != nil {
			return // the relay has ended
		}
		far, err := net.DialTimeout("tcp", address, 10*time.Second)
		if err != nil {
			near.Close() // as a direct connection would have failed
			continue
		}
		if !r.keep(near, far) {
			return
		}
		r.running.Go(func() { r.carry(&r.there, far, near) })
		r.running.Go(func() { r.carry(&r.back, near, far) })
	}
}

// segment is the largest number of bytes that is forwarded at once.
const segment = 1448

// parcel is data in transit.
type parcel struct {
	data    []byte
	arrives time.Time
}

// carry copies from one connection to the other until one of them closes, and then closes both.
func (r *Relay) carry(by *line, to, from net.Conn) {
	way := make(chan parcel, 1024)
	r.running.Go(func() {
		defer r.drop(to, from)
		for p := range way {
			time.Sleep(time.Until(p.arrives))
			if _, err := to.Write(p.data); err != nil {
				break
			}
		}
		from.Close()
		for range way { // so that the reader does not block
		}
	})
	defer close(way)
	for {
		data := make([]byte, segment)
		n, err := from.Read(data)
		if n > 0 {
			sent, arrives := by.take(n)
			time.Sleep(time.Until(sent))
			way <- parcel{data[:n], arrives}
		}
		if err != nil {
			return
		}
	}
}

// keep registers closers for end. If the relay has ended, it closes them at once.
func (r *Relay) keep(closers ...io.Closer) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range closers {
		if r.open == nil {
			c.Close()
			continue
		}
		r.open[c] = true
	}
	return r.open != nil
}

func (r *Relay) drop(conns ...net.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range conns {
		c.Close()
		delete(r.open, c)
	}
}

// end closes all connections and waits for their goroutines.
func (r *Relay) end() {
	r.mu.Lock()
	for c := range r.open {
		c.Close()
	}
	r.open = nil
	r.mu.Unlock()
	r.running.Wait()
}

// line is one direction of a relay. It sends data in order, at its rate.
type line struct {
	mu    sync.Mutex
	delay time.Duration
	rate  int       // bytes per second
	free  time.Time // when all queued data will have been sent
}

func (l *line) set(delay time.Duration, rate int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.delay, l.rate = delay, rate
}

// take queues n bytes, and returns when they will have been sent and when they arrive.
func (l *line) take(n int) (left, arrives time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); l.free.Before(now) {
		l.free = now
	}
	if l.rate > 0 {
		l.free = l.free.Add(time.Duration(n) * time.Second / time.Duration(l.rate))
	}
	return l.free, l.free.Add(l.delay)
}
