package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"sync"

	"github.com/klamm/klamm/internal/base/turns"
)

const (
	// flushSize is the most that is gathered before it is written.
	flushSize = progressBytes
	// copyBelow is the size below which bytes are copied next to their
	// neighbours instead of taking a vector (or a TLS record) of their own.
	copyBelow = 4 << 10
	// connectionCopyClass is the largest buffer that a connection may hold without a share of
	// Memory.copying. It fills one TLS record.
	connectionCopyClass = 1
	// sendfileFrom is the size of a region from which sendfile is cheaper
	// than reading it and writing it together with the surrounding bytes, which then need
	// their own writes.
	sendfileFrom = 64 << 10
)

// gather collects a response and writes it in few calls: writev for bytes, and sendfile for large
// regions. Under TLS each piece of a vector takes a record of its own, so small pieces are copied
// together. All copies go to one buffer, which the gather gives up while it waits for a slow reader.
type gather struct {
	ctx  context.Context // of the response
	conn *Conn
	vec  net.Buffers
	size int // the bytes in vec

	wanted int // the class of the buffer that suits the response
	buf    *[]byte
	leased int64  // of Memory.copying
	free   []byte // the rest of buf
	open   bool   // whether the last element of vec ends where free begins

	// untilProgress is how many more bytes the client must read to get another write timeout.
	untilProgress int
	// sinceTurn is how many bytes have been written since the connection's last turn.
	sinceTurn int
	// written counts the bytes that flush has written.
	written int
}

var gathers = sync.Pool{New: func() any { return new(gather) }}

func newGather(ctx context.Context, c *Conn, head []byte, parts []Part) *gather {
	g := gathers.Get().(*gather)
	g.ctx, g.conn = ctx, c
	g.wanted = class(min(g.copiedBytes(head, parts), flushSize))
	room := math.MaxInt
	if g.wanted > connectionCopyClass {
		room = sendRoom(c.raw)
	}
	g.takeBuffer(room)
	return g
}

// takeBuffer takes a large buffer if the response needs one, the socket has room for it, and the node has the memory.
func (g *gather) takeBuffer(room int) {
	taken := g.wanted
	for taken > connectionCopyClass && classSize(taken) > room {
		taken--
	}
	if size := int64(classSize(taken)); taken > connectionCopyClass && g.conn.server.cfg.Memory.copying.tryAcquire(size) {
		g.leased = size
	} else {
		taken = min(taken, connectionCopyClass)
	}
	g.buf = getBuffer(classSize(taken) - headroom)
	g.free = *g.buf
}

func (g *gather) releaseBuffer() {
	putBuffer(g.buf)
	if g.leased > 0 {
		g.conn.server.cfg.Memory.copying.release(g.leased)
	}
	g.buf, g.leased, g.free = nil, 0, nil
}

// emptyBuffer writes what was gathered, and waits for a turn and for room in the socket without a buffer. A write that
// had to wait would hold this buffer and those of TLS, so slow readers would use up the large buffers of the node.
func (g *gather) emptyBuffer() error {
	if err := g.flush(); err != nil {
		return err
	}
	g.releaseBuffer()
	g.prepareWrite(classSize(connectionCopyClass))
	var err error
	room := sendRoom(g.conn.raw)
	if room < classSize(g.wanted) {
		err = awaitWritable(g.conn.raw)
		room = sendRoom(g.conn.raw)
	}
	g.takeBuffer(room)
	return err
}

// copiedBytes returns how many bytes of a response will pass through the buffer.
func (g *gather) copiedBytes(head []byte, parts []Part) int {
	copied := min(len(head), copyBelow)
	for _, p := range parts {
		if len(p.Bytes) < copyBelow {
			copied += len(p.Bytes)
		}
		if p.Region == nil {
			continue
		}
		if _, _, isSent := g.sendsFile(p.Region); !isSent {
			copied += p.Region.Size()
		}
	}
	return copied
}

// sendsFile reports whether a region is sent with sendfile, and from where.
func (g *gather) sendsFile(r Region) (f *os.File, pos int64, ok bool) {
	if g.conn.tcp == nil || r.Size() < sendfileFrom {
		return nil, 0, false
	}
	return r.File()
}

// done gives the gather back, written or not.
func (g *gather) done() {
	g.reset()
	g.releaseBuffer()
	*g = gather{vec: g.vec}
	gathers.Put(g)
}

func (g *gather) reset() {
	clear(g.vec)
	g.vec, g.size, g.free, g.open = g.vec[:0], 0, *g.buf, false
}

// add adds bytes, which must stay as they are until flush.
func (g *gather) add(p []byte) error {
	if len(p) < copyBelow {
		if len(p) > g.available() {
			if err := g.emptyBuffer(); err != nil {
				return err
			}
		}
		copy(g.room(len(p)), p)
		return nil
	}
	for len(p) > 0 {
		n := min(len(p), flushSize-g.size)
		if n > 0 {
			g.vec = append(g.vec, p[:n])
			g.size += n
			g.open = false
			p = p[n:]
		}
		if g.size >= flushSize {
			if err := g.flush(); err != nil {
				return err
			}
		}
	}
	return nil
}

// addRegion adds the region's bytes: they are copied or sent on return.
func (g *gather) addRegion(r Region) error {
	n, off := r.Size(), 0
	if f, pos, ok := g.sendsFile(r); ok {
		if err := g.flush(); err != nil {
			return err
		}
		g.beginWrite(n)
		var err error
		if off, err = g.conn.sendfile(f, pos, n); err != nil {
			return err
		}
	}
	for off < n {
		if g.available() == 0 {
			if err := g.emptyBuffer(); err != nil {
				return err
			}
		}
		p := min(n-off, g.available())
		// The frame's size has been promised: less than that ends the connection.
		if read, err := r.ReadAt(g.room(p), int64(off)); read < p {
			if err == nil || errors.Is(err, io.EOF) {
				err = io.ErrUnexpectedEOF
			}
			return fmt.Errorf("read %d of %d bytes of a log region: %w", off+read, n, err)
		}
		off += p
	}
	return nil
}

// available returns how many bytes can be copied before the next flush.
func (g *gather) available() int { return min(len(g.free), flushSize-g.size) }

// room returns space for n of the available bytes, at the end of what was gathered.
func (g *gather) room(n int) []byte {
	p := g.free[:n]
	g.free = g.free[n:]
	if g.open {
		last := &g.vec[len(g.vec)-1]
		*last = (*last)[:len(*last)+n]
	} else if n > 0 {
		g.vec = append(g.vec, p)
		g.open = true
	}
	g.size += n
	return p
}

// prepareWrite takes a turn and restarts the write timeout, if either is due before a write.
func (g *gather) prepareWrite(bytes int) {
	hasWaited := false
	if g.sinceTurn >= bytesPerWriteTurn {
		hasWaited, g.sinceTurn = g.conn.awaitResponseTurn(g.ctx, turns.Heavy, g.sinceTurn), 0
	}
	if hasWaited || g.untilProgress < bytes {
		g.conn.setWriteDeadline()
		g.untilProgress = progressBytes
	}
}

func (g *gather) beginWrite(bytes int) {
	g.prepareWrite(bytes)
	g.sinceTurn, g.untilProgress = g.sinceTurn+bytes, g.untilProgress-bytes
}

// flush writes what was gathered.
func (g *gather) flush() error {
	if g.size == 0 {
		return nil
	}
	g.beginWrite(g.size)
	defer g.reset()
	// A slow client may read a large response for longer than the idle timeout.
	if g.written += g.size; g.written > maxSmallResponse {
		defer g.conn.noteActivity()
	}
	if g.conn.tls != nil {
		return g.conn.tls.WriteBuffers(g.vec...)
	}
	vec := g.vec // WriteTo eats its receiver
	_, err := vec.WriteTo(g.conn.stream)
	return err
}
