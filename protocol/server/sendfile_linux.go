package server

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// sendfile sends up to n bytes of f from pos, and returns how many it sent. It
// returns an error only if the connection timed out or was closed.
//
// If the system call fails, the caller copies the rest. That works where sendfile is
// not supported, and otherwise shows whether the disk or the socket has failed.
func (c *Conn) sendfile(f *os.File, pos int64, n int) (int, error) {
	done := 0
	for done < n {
		c.setWriteDeadline()
		var sent int
		var sendErr error
		err := c.raw.Write(func(fd uintptr) bool {
			off := pos + int64(done) // the file's own position is shared by all readers
			sent, sendErr = unix.Sendfile(int(fd), int(f.Fd()), &off, n-done)
			return !errors.Is(sendErr, unix.EAGAIN)
		})
		switch {
		case err != nil:
			return done, fmt.Errorf("sendfile %d bytes at %d: %w", n, pos, err)
		case sent > 0:
			done += sent
			c.noteActivity()
		case !errors.Is(sendErr, unix.EINTR):
			return done, nil
		}
	}
	return done, nil
}
