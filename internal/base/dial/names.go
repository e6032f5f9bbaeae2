package dial

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"time"
)

// Callers give each attempt to connect a short deadline. A name server that is down, or a dead address of a
// name, must not use up that deadline in every attempt.
const (
	// slowResultLifetime is how long the result of a slow lookup serves later attempts, as Java's cache does.
	// Other results are not kept, so that a node's new address is used at once.
	slowResultLifetime = 30 * time.Second
	// maxLookupTime ends a lookup that the resolver does not end.
	maxLookupTime = 2 * time.Minute
	// nextAddressDelay is the head start of each address over the next address (RFC 8305).
	nextAddressDelay = 250 * time.Millisecond
)

// names is shared by all Dialers, because some of them make only one attempt.
var names = resolver{find: func(ctx context.Context, host string) ([]netip.Addr, error) {
	return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
}}

// resolver runs lookups that outlast the attempts which have begun them.
type resolver struct {
	find func(ctx context.Context, host string) ([]netip.Addr, error)

	mu      sync.Mutex
	lookups map[string]*lookup
}

type lookup struct {
	done      chan struct{} // closed once addresses and err are set
	addresses []netip.Addr
	err       error
	// isSlow is set once an attempt has stopped waiting. resolver.mu guards it.
	isSlow bool
}

func (r *resolver) resolve(ctx context.Context, host string) ([]netip.Addr, error) {
	l := r.join(host)
	select {
	case <-l.done:
		return l.addresses, l.err
	case <-ctx.Done():
	}
	if !errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return nil, ctx.Err()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	l.isSlow = true
	return nil, &net.DNSError{Name: host, Err: "i/o timeout", UnwrapErr: ctx.Err(), IsTimeout: true}
}

// join returns the current lookup of a host, and begins a lookup if there is none.
func (r *resolver) join(host string) *lookup {
	r.mu.Lock()
	defer r.mu.Unlock()
	l := r.lookups[host]
	if l == nil {
		if r.lookups == nil {
			r.lookups = make(map[string]*lookup)
		}
		l = &lookup{done: make(chan struct{})}
		r.lookups[host] = l
		go r.run(host, l)
	}
	return l
}

func (r *resolver) run(host string, l *lookup) {
	ctx, cancel := context.WithTimeout(context.Background(), maxLookupTime)
	defer cancel()
	l.addresses, l.err = r.find(ctx, host)
	r.mu.Lock()
	defer r.mu.Unlock()
	close(l.done)
	if !l.isSlow || l.err != nil {
		delete(r.lookups, host)
		return
	}
	time.AfterFunc(slowResultLifetime, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.lookups, host)
	})
}

// connect is like tcp.DialContext, but tries the addresses of a name side by side.
func connect(ctx context.Context, tcp *net.Dialer, addr string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(addr)
	if _, notNumeric := netip.ParseAddr(host); err != nil || notNumeric == nil || host == "" {
		return tcp.DialContext(ctx, "tcp", addr)
	}
	ctx, cancel := context.WithTimeout(ctx, tcp.Timeout)
	defer cancel()
	addresses, err := names.resolve(ctx, host)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	return connectAny(ctx, addresses, func(ctx context.Context, address netip.Addr) (net.Conn, error) {
		return tcp.DialContext(ctx, "tcp", net.JoinHostPort(address.Unmap().String(), port))
	})
}

// connectAny returns the first connection that succeeds, or the error of the first address. There must be an address.
func connectAny(ctx context.Context, addresses []netip.Addr, dial func(context.Context, netip.Addr) (net.Conn, error)) (net.Conn, error) {
	if len(addresses) == 1 {
		return dial(ctx, addresses[0])
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var winner net.Conn
	var won sync.Once
	var attempts sync.WaitGroup
	errs, failed := make([]error, len(addresses)), make(chan struct{}, len(addresses))
	for i, address := range addresses {
		attempts.Go(func() {
			conn, err := dial(ctx, address)
			if err != nil {
				errs[i] = err
				failed <- struct{}{}
				return
			}
			won.Do(func() { winner = conn })
			cancel()
			if winner != conn {
				_ = conn.Close()
			}
		})
		select {
		case <-failed:
		case <-time.After(nextAddressDelay):
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			break
		}
	}
	attempts.Wait()
	if winner != nil {
		return winner, nil
	}
	return nil, errs[0]
}
