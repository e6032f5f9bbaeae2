package server

import (
	"net"
	"syscall"
)

// socketPeerHasClosed asks the kernel. It returns false for a connection that is no socket.
func socketPeerHasClosed(nc net.Conn) (hasClosed bool) {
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
