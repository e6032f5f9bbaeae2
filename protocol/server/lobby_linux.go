package server

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// acceptQueue holds the connections that the kernel has completed for a listener.
type acceptQueue struct{ listener syscall.RawConn }

// acceptQueueOf returns nil unless ln is a plain TCP listener, because a wrapper must see each connection.
func acceptQueueOf(ln net.Listener) *acceptQueue {
	tcp, ok := ln.(*net.TCPListener)
	if !ok {
		return nil
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return nil
	}
	return &acceptQueue{raw}
}

// take accepts up to limit sockets without waiting, and passes each to a callback. It stops at any error. The
// listener's own Accept reports an error that lasts.
func (q *acceptQueue) take(limit int, accepted func(socket, netip.AddrPort)) {
	_ = q.listener.Control(func(listener uintptr) {
		for range limit {
			fd, peer, err := syscall.Accept4(int(listener), syscall.SOCK_CLOEXEC)
			if err != nil {
				return
			}
			var from netip.AddrPort
			switch peer := peer.(type) {
			case *syscall.SockaddrInet4:
				from = netip.AddrPortFrom(netip.AddrFrom4(peer.Addr), uint16(peer.Port))
			case *syscall.SockaddrInet6:
				from = netip.AddrPortFrom(netip.AddrFrom16(peer.Addr).Unmap(), uint16(peer.Port))
			}
			accepted(socket(fd), from)
		}
	})
}

// socket is the descriptor of a connection that the runtime's poller does not know yet.
type socket int

// open consumes the socket, and returns its connection. That has no remote address if the peer has reset it.
func (s socket) open() (net.Conn, error) {
	file := os.NewFile(uintptr(s), "socket")
	defer file.Close()
	nc, err := net.FileConn(file)
	if err != nil {
		return nil, fmt.Errorf("open an accepted connection: %w", err)
	}
	return nc, nil
}

func (s socket) close() { _ = unix.Close(int(s)) }

// peek copies the bytes that have arrived, leaves them unread, and returns their number.
func (s socket) peek(p []byte) int {
	n, _, _ := syscall.Recvfrom(int(s), p, syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
	return max(n, 0)
}

// hasClosed reports whether the peer has closed or reset the connection, also behind unread bytes.
func (s socket) hasClosed() bool {
	ready, err := unix.Poll([]unix.PollFd{{Fd: int32(s), Events: unix.POLLRDHUP}}, 0)
	return err == nil && ready > 0
}

// closedAmong returns hasClosed for each arrival, with one system call.
func closedAmong(arrivals []arrival) []bool {
	polled, closed := make([]unix.PollFd, len(arrivals)), make([]bool, len(arrivals))
	for i, a := range arrivals {
		polled[i] = unix.PollFd{Fd: int32(a.socket), Events: unix.POLLRDHUP}
	}
	if _, err := unix.Poll(polled, 0); err == nil { // After an error, the next sweep finds them.
		for i := range polled {
			closed[i] = polled[i].Revents != 0
		}
	}
	return closed
}
