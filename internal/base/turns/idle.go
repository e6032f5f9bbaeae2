package turns

import (
	"errors"
	"fmt"
	"os"
	"runtime"
)

// IdleSignal tells when the Go runtime has polled the network. The runtime does that when a processor has
// nothing to run, and otherwise every 10 ms. One goroutine at a time may wait.
type IdleSignal struct{ reader, writer *os.File }

// NewIdleSignal opens a pipe, which the runtime polls together with the network.
func NewIdleSignal() (*IdleSignal, error) {
	reader, writer, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("open the pipe that paces client requests: %w", err)
	}
	return &IdleSignal{reader, writer}, nil
}

// Await returns after the next poll.
func (s *IdleSignal) Await() {
	var token [1]byte
	raw, err := s.reader.SyscallConn()
	if err == nil {
		// An ordinary read would find the byte at once. A callback that returns false waits for the poller.
		var isWritten bool
		err = raw.Read(func(uintptr) (isDone bool) {
			if isWritten {
				return true
			}
			_, err := s.writer.Write(token[:])
			isWritten = err == nil
			return !isWritten
		})
		if isWritten {
			_, err = s.reader.Read(token[:])
		}
	}
	if err != nil {
		runtime.Gosched() // The pipe is closed, and the last waiters are admitted without it.
	}
}

// Close closes the pipe.
func (s *IdleSignal) Close() error { return errors.Join(s.reader.Close(), s.writer.Close()) }
