package role

import (
	"context"
	"fmt"
	"net"
	"sync"
	"syscall"
)

// network connects the listeners and clients of a test with pipes, which testing/synctest can wait for.
type network struct {
	mu        sync.Mutex
	listeners map[string]*pipeListener // by address
}

func (n *network) listen(addr string) (net.Listener, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if l := n.listeners[addr]; l != nil && l.open.Err() == nil {
		return nil, fmt.Errorf("listen on %s: %w", addr, syscall.EADDRINUSE)
	}
	l := &pipeListener{accepted: make(chan net.Conn)}
	l.open, l.close = context.WithCancel(context.Background())
	n.listeners[addr] = l
	return l, nil
}

func (n *network) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	n.mu.Lock()
	l := n.listeners[addr]
	n.mu.Unlock()
	if l != nil {
		near, far := net.Pipe()
		select {
		case l.accepted <- far:
			return near, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-l.open.Done():
		}
	}
	return nil, fmt.Errorf("dial %s: %w", addr, syscall.ECONNREFUSED)
}

type pipeListener struct {
	accepted chan net.Conn
	open     context.Context
	close    context.CancelFunc
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.accepted:
		return conn, nil
	case <-l.open.Done():
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	l.close()
	return nil
}

func (l *pipeListener) Addr() net.Addr { return &net.TCPAddr{} }
