package server

import (
	"net"
	"syscall"
)

// peerHasClosed reports whether the peer has closed or reset a connection, also behind unread bytes.
func peerHasClosed(nc net.Conn) (hasClosed bool) {
	conn, ok := nc.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		return false
	}
	_ = raw.Control(func(fd uintptr) { // After an error, the next read or write ends the connection.
		hasClosed = socket(fd).hasClosed()
	})
	return hasClosed
}
