// Package simnet is a TCP network in memory, for a bubble of testing/synctest. Its connections have delays, deadlines
// and bounded buffers. A test can cut a link in one direction, reset a connection, kill a process or cut a host's power.
//
//	network := simnet.New(simnet.Config{Delay: delay, BufferBytes: 4096})
//	listener := network.Host("node1").Start().Listen(9092)
//	conn, err := network.Host("client").Start().Dial(ctx, "node1:9092")
//
// Errors are those of package net on Linux. The package starts no goroutine: a reader waits until its bytes have
// arrived. Bytes on a link that is cut arrive after the link has healed, as TCP would send them again.
package simnet

import (
	"net"
	"slices"
	"sync"
	"time"
)

// Config configures a Network.
type Config struct {
	// Delay returns how long a write takes from one host to another. The network calls it under its lock.
	Delay func(from, to string) time.Duration
	// BufferBytes is how much a connection can carry in one direction before the peer reads.
	BufferBytes int
	// Sent, if set, sees all bytes that a connection accepts. The network calls it under its lock.
	Sent func(from, to string, data []byte)
}

// Network connects hosts.
type Network struct {
	cfg Config
	// routesChanged is notified when a link heals or a host starts.
	routesChanged signal

	// mu guards the network, and all of its hosts, processes, listeners and connections.
	mu    sync.Mutex
	hosts map[string]*Host
	cuts  map[link]int // how many cuts of each link have not been healed
	conns []*Conn      // those that are open on this side
}

// link is one direction between two hosts.
type link struct{ from, to *Host }

// signal wakes all goroutines that wait for a change. Network.mu guards it. wait.Broadcast would not do: the simulation
// lets time pass before the product's locks, and a reader would then miss the arrival that it is about to wait for.
type signal struct{ waiting chan struct{} }

// next returns a channel that the next call of notify closes.
func (s *signal) next() <-chan struct{} {
	if s.waiting == nil {
		s.waiting = make(chan struct{})
	}
	return s.waiting
}

func (s *signal) notify() {
	if s.waiting != nil {
		close(s.waiting)
		s.waiting = nil
	}
}

// New returns a network without hosts.
func New(cfg Config) *Network {
	return &Network{cfg: cfg, hosts: map[string]*Host{}, cuts: map[link]int{}}
}

// Host returns the host with a name, and creates it on first use. Each host has its own IP address.
func (n *Network) Host(name string) *Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.hosts[name] == nil {
		number := len(n.hosts) + 1
		ip := net.IPv4(10, 0, byte(number>>8), byte(number))
		n.hosts[name] = &Host{network: n, name: name, ip: ip, listeners: map[int]*Listener{}}
	}
	return n.hosts[name]
}

// Cut lets nothing pass from one host to another until heal is called. Cuts of one link may overlap.
func (n *Network) Cut(from, to *Host) (heal func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	cut := link{from, to}
	n.cuts[cut]++
	for _, c := range n.conns {
		if c.incomingLink() == cut {
			c.holdInFlight()
		}
	}
	return sync.OnceFunc(func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.cuts[cut]--
		n.retransmitLocked()
	})
}

// Conns returns the ends of connections that their processes have not closed, oldest first.
func (n *Network) Conns() []*Conn {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.conns)
}

// retransmitLocked sends again what could not pass before the routes changed.
func (n *Network) retransmitLocked() {
	for _, c := range n.conns {
		c.releaseHeld()
		c.maybeResetByPeer()
	}
	n.routesChanged.notify()
}

func (n *Network) isOpenLocked(l link) bool {
	return n.cuts[l] == 0 && !l.from.isOff && !l.to.isOff
}

func (n *Network) delayLocked(l link) time.Duration { return n.cfg.Delay(l.from.name, l.to.name) }
