package role

import (
	"net"
	"slices"
	"sync"
)

// sockets holds the connections that the broker's listeners have accepted, so that the broker can
// end them even while their handlers are blocked on a disk.
type sockets struct {
	mu    sync.Mutex // a leaf
	conns []*net.TCPConn
	live  int // the length of conns after closed ones were last removed
}

// add records a connection, if it is a TCP connection.
func (s *sockets) add(nc net.Conn) {
	conn, ok := nc.(*net.TCPConn)
	if !ok {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.conns) > 2*s.live {
		s.conns = slices.DeleteFunc(s.conns, socketClosed)
		s.live = len(s.conns)
	}
	s.conns = append(s.conns, conn)
}

func socketClosed(conn *net.TCPConn) bool {
	raw, err := conn.SyscallConn()
	return err != nil || raw.Control(func(uintptr) {}) != nil
}

// disconnect shuts all connections down. Close would wait for a sendfile from a hanging disk.
func (s *sockets) disconnect() {
	s.mu.Lock()
	conns := s.conns
	s.conns, s.live = nil, 0
	s.mu.Unlock()
	for _, conn := range conns {
		// These fail only if the connection has ended already.
		_ = conn.CloseWrite()
		_ = conn.CloseRead()
	}
}
