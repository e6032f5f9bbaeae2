package dial

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// control sets the socket options before the connection is made, when the window scale
// is still open. A kernel that rejects an option keeps its default.
func (o Options) control(_, _ string, c syscall.RawConn) error {
	return c.Control(func(fd uintptr) {
		if o.Silence > 0 {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(o.Silence.Milliseconds()))
		}
		if o.ReceiveBuffer > 0 {
			_ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF, o.ReceiveBuffer)
		}
	})
}
