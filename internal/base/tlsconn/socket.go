package tlsconn

import (
	"net"
	"sync"
	"sync/atomic"
	"syscall"
)

const (
	// bufferBytes is the size of the read-ahead and write buffers. It holds eight records.
	bufferBytes = 8 * (recordBytes + 64)
	// minBuffers may be in use with any memory limit. They take 8 MiB.
	minBuffers = 64
)

type buffer [bufferBytes]byte

var (
	pool         = sync.Pool{New: func() any { return new(buffer) }}
	buffersInUse atomic.Int32
	maxBuffers   atomic.Int64
)

// SetMemoryLimit limits the buffers in use in the process. A connection that gets none reads and
// writes record by record.
func SetMemoryLimit(bytes int64) { maxBuffers.Store(bytes / bufferBytes) }

// takeBuffer returns nil if all buffers are in use.
func takeBuffer() *buffer {
	if int64(buffersInUse.Add(1)) > max(maxBuffers.Load(), minBuffers) {
		buffersInUse.Add(-1)
		return nil
	}
	return pool.Get().(*buffer)
}

func (b *buffer) release() {
	if b != nil {
		pool.Put(b)
		buffersInUse.Add(-1)
	}
}

// socket is the connection that crypto/tls reads and writes.
type socket struct {
	net.Conn
	raw syscall.RawConn // nil if the connection is not a socket

	readMu   sync.Mutex
	ahead    *buffer // nil unless ahead[r:w] is unread
	r, w     int
	bulk     bool // the last read filled its buffer, so more is probably waiting
	received bool
	readErr  error // of the last read

	// The goroutine that reads also writes, to send alerts and key updates.
	writeMu  sync.Mutex
	held     *buffer // nil unless corked
	size     int     // bytes in held
	writeErr error
}

func newSocket(nc net.Conn) *socket {
	s := &socket{Conn: nc}
	if sc, ok := nc.(syscall.Conn); ok {
		s.raw, _ = sc.SyscallConn() // without it there is no read-ahead
	}
	return s
}

// Read never waits while it holds a buffer.
func (s *socket) Read(p []byte) (int, error) {
	s.readMu.Lock()
	defer s.readMu.Unlock()
	if s.ahead == nil && s.bulk && s.raw != nil {
		s.readAheadLocked()
	}
	if s.ahead == nil {
		n, err := s.Conn.Read(p)
		s.bulk, s.received = n == len(p), s.received || n > 0
		s.readErr = err
		return n, err
	}
	n := copy(p, s.ahead[s.r:s.w])
	if s.r += n; s.r == s.w {
		s.dropReadAheadLocked()
	}
	return n, nil
}

// readAheadLocked takes in what has arrived. The next plain read reports any error.
func (s *socket) readAheadLocked() {
	if s.ahead = takeBuffer(); s.ahead == nil {
		return
	}
	s.r, s.w = 0, readAvailable(s.raw, s.ahead[:])
	s.bulk = s.w == bufferBytes
	if s.w == 0 {
		s.dropReadAheadLocked()
	}
}

// dropReadAhead is called when nothing more will be read.
func (s *socket) dropReadAhead() {
	s.readMu.Lock()
	defer s.readMu.Unlock()
	s.dropReadAheadLocked()
}

func (s *socket) dropReadAheadLocked() {
	s.ahead.release()
	s.ahead = nil
}

// cork holds back writes until the buffer is full or uncork is called.
func (s *socket) cork() {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	if s.held == nil {
		s.held = takeBuffer()
	}
}

func (s *socket) uncork() error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	s.flushLocked()
	s.held.release()
	s.held = nil
	return s.writeErr
}

func (s *socket) Write(p []byte) (int, error) {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	if s.size+len(p) > bufferBytes {
		s.flushLocked()
	}
	if s.held == nil || len(p) > bufferBytes {
		s.writeLocked(p)
	} else {
		s.size += copy(s.held[s.size:], p)
	}
	if s.writeErr != nil {
		return 0, s.writeErr
	}
	return len(p), nil
}

func (s *socket) flushLocked() {
	if s.size > 0 {
		s.writeLocked(s.held[:s.size])
		s.size = 0
	}
}

// writeLocked writes nothing after an error, which may have cut a record short.
func (s *socket) writeLocked(p []byte) {
	if s.writeErr == nil {
		_, s.writeErr = s.Conn.Write(p)
	}
}
