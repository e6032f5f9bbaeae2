package simnet

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"syscall"
	"time"
)

const firstEphemeralPort = 32768

// Host is a machine. It refuses connections to a port on which no process listens, unless its power is off.
type Host struct {
	network   *Network
	name      string
	ip        net.IP
	isOff     bool
	dials     int
	listeners map[int]*Listener
}

// IP returns the host's address.
func (h *Host) IP() netip.Addr { return netip.AddrFrom4([4]byte(h.ip.To4())) }

// Process owns sockets, which end with it.
type Process struct {
	host     *Host
	hasEnded bool
}

// Start starts a process, and turns the host's power on.
func (h *Host) Start() *Process {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	h.isOff = false
	h.network.retransmitLocked()
	return &Process{host: h}
}

// Conns returns the ends of connections that the process has not closed, oldest first.
func (p *Process) Conns() []*Conn {
	return slices.DeleteFunc(p.host.network.Conns(), func(c *Conn) bool { return c.process != p })
}

// Kill closes all sockets of the process, as the kernel does. The process cannot open new sockets.
func (p *Process) Kill() { p.end(false) }

// CutPower ends the process and silences its host. A peer notices only if it writes, once the host has started again.
func (p *Process) CutPower() { p.end(true) }

func (p *Process) end(losesPower bool) {
	n := p.host.network
	n.mu.Lock()
	defer n.mu.Unlock()
	p.hasEnded = true
	p.host.isOff = p.host.isOff || losesPower
	for _, l := range p.host.listeners {
		if l.process == p {
			l.closeLocked()
		}
	}
	for _, c := range slices.Clone(n.conns) {
		if c.process == p {
			c.closeLocked()
		}
	}
}

// Dial connects to host:port. It waits while no reply can arrive.
func (p *Process) Dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := p.dial(ctx, address)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	return conn, nil
}

func (p *Process) dial(ctx context.Context, address string) (*Conn, error) {
	name, portText, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	port, err := strconv.Atoi(portText)
	if err != nil {
		return nil, err
	}
	n := p.host.network
	n.mu.Lock()
	defer n.mu.Unlock()
	remote := n.hosts[name]
	if remote == nil {
		return nil, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
	}
	there, back := link{p.host, remote}, link{remote, p.host}
	replyAt := time.Now().Add(n.delayLocked(there) + n.delayLocked(back))
	for !p.hasEnded && (time.Now().Before(replyAt) || !n.isOpenLocked(there) || !n.isOpenLocked(back)) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		n.awaitLocked(n.routesChanged.next(), ctx.Done(), replyAt)
	}
	if p.hasEnded {
		return nil, net.ErrClosed
	}
	l := remote.listeners[port]
	if l == nil {
		return nil, os.NewSyscallError("connect", syscall.ECONNREFUSED)
	}
	p.host.dials++
	dialed := &Conn{network: n, process: p, port: firstEphemeralPort + p.host.dials}
	accepted := &Conn{network: n, process: l.process, port: port, peer: dialed}
	dialed.peer = accepted
	n.conns = append(n.conns, dialed, accepted)
	l.backlog = append(l.backlog, accepted)
	l.changed.notify()
	return dialed, nil
}

// awaitLocked releases the lock until a channel is closed, or until the earliest of the times that are still to come.
func (n *Network) awaitLocked(changed, done <-chan struct{}, times ...time.Time) {
	var expired <-chan time.Time
	if times = slices.DeleteFunc(times, func(t time.Time) bool { return !t.After(time.Now()) }); len(times) > 0 {
		timer := time.NewTimer(time.Until(slices.MinFunc(times, time.Time.Compare)))
		defer timer.Stop()
		expired = timer.C
	}
	n.mu.Unlock()
	defer n.mu.Lock()
	select {
	case <-changed:
	case <-done:
	case <-expired:
	}
}

// Listener is a net.Listener.
type Listener struct {
	process  *Process
	port     int
	changed  signal
	backlog  []*Conn
	isClosed bool
}

// Listen listens on a port. It panics if the port is in use. A process that has ended gets a closed listener, because
// its goroutines may still run after its successor has started.
func (p *Process) Listen(port int) *Listener {
	p.host.network.mu.Lock()
	defer p.host.network.mu.Unlock()
	l := &Listener{process: p, port: port, isClosed: p.hasEnded}
	if l.isClosed {
		return l
	}
	if p.host.listeners[port] != nil {
		panic(fmt.Sprintf("simnet: %s already listens on port %d", p.host.name, port))
	}
	p.host.listeners[port] = l
	return l
}

func (l *Listener) Accept() (net.Conn, error) {
	n := l.process.host.network
	n.mu.Lock()
	defer n.mu.Unlock()
	for !l.isClosed {
		if len(l.backlog) > 0 {
			conn := l.backlog[0]
			l.backlog = l.backlog[1:]
			return conn, nil
		}
		n.awaitLocked(l.changed.next(), nil)
	}
	return nil, &net.OpError{Op: "accept", Net: "tcp", Addr: l.Addr(), Err: net.ErrClosed}
}

func (l *Listener) Close() error {
	l.process.host.network.mu.Lock()
	defer l.process.host.network.mu.Unlock()
	l.closeLocked()
	return nil
}

func (l *Listener) closeLocked() {
	if l.isClosed {
		return
	}
	l.isClosed = true
	delete(l.process.host.listeners, l.port)
	for _, c := range l.backlog {
		c.closeLocked()
	}
	l.changed.notify()
}

func (l *Listener) Addr() net.Addr { return &net.TCPAddr{IP: l.process.host.ip, Port: l.port} }
