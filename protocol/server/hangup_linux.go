package server

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// peerHasClosed reports whether the peer has closed or reset a connection, also behind unread bytes.
func peerHasClosed(nc net.Conn) (hasClosed bool) {
	socket, ok := nc.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return false
	}
	_ = raw.Control(func(fd uintptr) { // After an error, the next read or write ends the connection.
		ready, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0)
		hasClosed = err == nil && ready > 0
	})
	return hasClosed
}
