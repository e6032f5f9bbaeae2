//go:build !unix

package tlsconn

import "syscall"

// readAvailable reads nothing, because there are no non-blocking reads on this system.
func readAvailable(syscall.RawConn, []byte) int { return 0 }
