// Package dial opens all outgoing connections of a node and of the command-line tools.
//
// It owns the transport: the setup timeout, the socket options and TLS. What follows is up
// to the protocol on top: protocol/client runs SASL, and it and raftlog each verify the
// peer's identity.
package dial

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/klamm/klamm/internal/base/tlsconn"
)

// Kafka's defaults of socket.connection.setup.timeout.ms and its maximum.
const (
	defaultSetupTimeout    = 10 * time.Second
	defaultSetupTimeoutMax = 30 * time.Second
)

// keepAliveProbes is the number of unanswered probes that close a connection.
const keepAliveProbes = 3

// Dialer opens TCP connections. The zero value uses the defaults. It is safe for
// concurrent use.
type Dialer struct {
	// SetupTimeout bounds a connection attempt (socket.connection.setup.timeout.ms,
	// default 10 s). It doubles with each consecutive timeout for an address, up to
	// SetupTimeoutMax (socket.connection.setup.timeout.max.ms, default 30 s). KIP-601.
	SetupTimeout, SetupTimeoutMax time.Duration
	// TLS, if set, runs the client's side of the handshake and verifies that the peer's
	// certificate is for host. The handshake has a setup timeout of its own.
	TLS func(ctx context.Context, conn net.Conn, host string) (*tls.Conn, error)
	// Connected, if set, receives the address of each host that accepts a connection.
	Connected func(netip.Addr)
	// Network, if set, replaces the operating system's network. The Options then have no effect.
	Network func(ctx context.Context, addr string) (net.Conn, error)

	mu     sync.Mutex
	raised map[string]time.Duration // the next timeout for addresses whose last attempt timed out
}

// Options are the settings of one connection.
type Options struct {
	// Silence, if positive, closes the connection when the peer's host acknowledges
	// neither data nor keepalive probes for this long. A slow process does not trigger
	// it, because its host responds to both.
	Silence time.Duration
	// ReceiveBuffer, if positive, is SO_RCVBUF in bytes. Setting it turns off the
	// kernel's automatic tuning.
	ReceiveBuffer int
}

// Dial connects to addr, which is HOST:PORT.
func (d *Dialer) Dial(ctx context.Context, addr string, opts Options) (net.Conn, error) {
	conn, err := d.dialTCP(ctx, addr, opts)
	if err != nil || d.TLS == nil {
		return conn, err
	}
	ctx, cancel := context.WithTimeout(ctx, d.timeout(addr))
	defer cancel()
	host, _, _ := net.SplitHostPort(addr) // it has just been dialed
	secured, err := tlsconn.New(conn, func(nc net.Conn) (*tls.Conn, error) { return d.TLS(ctx, nc, host) })
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	return secured, nil
}

func (d *Dialer) dialTCP(ctx context.Context, addr string, opts Options) (net.Conn, error) {
	tcp := net.Dialer{Timeout: d.timeout(addr), Control: opts.control}
	if opts.Silence > 0 {
		interval := max(opts.Silence/(keepAliveProbes+1), time.Second) // the kernel counts in seconds
		tcp.KeepAliveConfig = net.KeepAliveConfig{Enable: true, Idle: interval, Interval: interval, Count: keepAliveProbes}
	}
	conn, err := d.connect(ctx, &tcp, addr)
	d.record(addr, tcp.Timeout, err)
	if err == nil && d.Connected != nil {
		remote, _ := conn.RemoteAddr().(*net.TCPAddr)
		d.Connected(remote.AddrPort().Addr().Unmap())
	}
	return conn, err
}

func (d *Dialer) connect(ctx context.Context, tcp *net.Dialer, addr string) (net.Conn, error) {
	if d.Network == nil {
		return connect(ctx, tcp, addr)
	}
	ctx, cancel := context.WithTimeout(ctx, tcp.Timeout)
	defer cancel()
	return d.Network(ctx, addr)
}

// Probe connects to addr and closes the connection at once, without a TLS handshake.
func (d *Dialer) Probe(ctx context.Context, addr string) error {
	conn, err := d.dialTCP(ctx, addr, Options{})
	if err != nil {
		return err
	}
	_ = conn.Close() // nothing was sent that could be lost
	return nil
}

// timeout returns the limit of the next attempt to connect to addr.
func (d *Dialer) timeout(addr string) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	return min(cmp.Or(d.raised[addr], d.SetupTimeout, defaultSetupTimeout), cmp.Or(d.SetupTimeoutMax, defaultSetupTimeoutMax))
}

// record notes the result of an attempt that was allowed the given time.
func (d *Dialer) record(addr string, allowed time.Duration, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if netErr, ok := errors.AsType[net.Error](err); !ok || !netErr.Timeout() {
		delete(d.raised, addr)
		return
	}
	if d.raised == nil {
		d.raised = make(map[string]time.Duration)
	}
	d.raised[addr] = max(allowed, 2*allowed) // the product may overflow
}

// IsWildcard reports whether host stands for every local address. A listener can bind
// such a host, but a node that dials it reaches itself.
func IsWildcard(host string) bool {
	return host == "" || net.ParseIP(host).IsUnspecified()
}
