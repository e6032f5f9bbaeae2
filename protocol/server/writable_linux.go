package server

import (
	"math"
	"syscall"

	"golang.org/x/sys/unix"
)

// sendRoom estimates how many bytes can be written to a socket without a wait. It returns math.MaxInt if the kernel
// does not tell.
func sendRoom(raw syscall.RawConn) int {
	room := math.MaxInt
	if raw == nil {
		return room
	}
	_ = raw.Control(func(fd uintptr) { // After an error, the next write ends the connection.
		size, sizeErr := unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_SNDBUF)
		queued, queueErr := unix.IoctlGetInt(int(fd), unix.SIOCOUTQ)
		if sizeErr == nil && queueErr == nil {
			room = size - size/8 - queued // The size also covers the kernel's bookkeeping, which SIOCOUTQ does not count.
		}
	})
	return room
}

// awaitWritable waits until a third of the socket's buffer is free, the connection has failed, or its write
// deadline has passed.
func awaitWritable(raw syscall.RawConn) error {
	return raw.Write(func(fd uintptr) bool {
		ready, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}}, 0)
		return ready > 0 || err != nil
	})
}
