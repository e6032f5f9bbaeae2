//go:build unix

package tlsconn

import "syscall"

// readAvailable reads without waiting. It returns 0 if nothing has arrived or the read fails.
func readAvailable(raw syscall.RawConn, p []byte) int {
	var n int
	_ = raw.Read(func(fd uintptr) bool {
		n, _ = syscall.Read(int(fd), p)
		return true
	})
	return max(n, 0)
}
