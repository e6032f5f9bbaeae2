package server

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/turns"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

// shutdownGrace is how long answers may still be written once the connection
// or the server is to end.
const shutdownGrace = 5 * time.Second

// holdBelow is how many bytes of answers are worth a write of their own.
const holdBelow = 2 << 10

// maxSmallResponse is the largest response that counts as a part of its connection's own memory, and is
// written at once. A larger response leases memory, and takes turns while it is written.
const maxSmallResponse = 64 << 10

// pending is a handled request whose answer has not been written.
type pending struct {
	key, version  int16
	correlationID int32
	runsAhead     bool
	followed      bool // the next request is handled at once
	answer        Answer
	memory        *lease        // of Memory.handle
	listing       chan struct{} // the semaphore of which a listing holds a slot
	measured      measurement
}

func (p *pending) release() {
	p.answer.release()
	p.endListing()
	p.memory.release()
}

// runWriter completes and writes the queued answers in order until the queue
// is closed. After an error it ends the connection and disposes of the rest.
//
// One round of replication completes several pipelined requests: answers that are
// ready together leave in one write. None is held while another is waited for.
func (c *Conn) runWriter(ctx context.Context, cancel context.CancelFunc) {
	defer close(c.writerDone)
	broken := false
	check := func(err error) {
		if err == nil || broken {
			return
		}
		c.logEnd(err)
		broken = true
		cancel()
	}
	for p := range c.queue {
		if c.held != nil && p.answer.blocks() {
			check(c.writeHeld())
		}
		check(c.complete(ctx, &p, broken))
		if broken || len(c.queue) == 0 {
			check(c.writeHeld())
		}
		c.noteActivity()
		if c.unanswered.Add(-1) == 0 {
			wait.Signal(c.written)
		}
	}
}

// complete waits for the answer and adds it to what is written, unless nobody reads it.
func (c *Conn) complete(ctx context.Context, p *pending, broken bool) error {
	defer p.release()
	waited := c.await(ctx, p)
	if broken || (waited && c.clientGone.Load()) {
		return nil
	}
	return c.add(ctx, p)
}

// await completes the answer, and tells whether there was anything to wait for.
func (c *Conn) await(ctx context.Context, p *pending) (waited bool) {
	panics := true
	defer c.blame(p.key, p.version, &panics)
	for p.answer.Wait != nil {
		wait := p.answer.Wait
		p.answer = wait(ctx)
		waited = true
	}
	panics = false
	return waited
}

// write writes a complete answer and releases it.
func (c *Conn) write(ctx context.Context, p *pending) error {
	if err := c.add(ctx, p); err != nil {
		return err
	}
	return c.writeHeld()
}

// add encodes a complete answer behind those that are held, and releases it. All of
// them are written unless they are small.
func (c *Conn) add(ctx context.Context, p *pending) error {
	defer p.release()
	a := &p.answer
	p.measured.finish(a, p.version)
	switch {
	case a.Close != nil:
		return a.Close
	case a.None:
		return nil
	case a.Response == nil && a.Parts == nil:
		panic(fmt.Sprintf("server: the response to key %d version %d is empty", p.key, p.version))
	}
	estimate, encoded, err := c.reserveResponse(ctx, p)
	if err != nil {
		return err
	}
	defer encoded.release()
	c.writing = [...]*lease{p.memory, encoded}
	if c.held == nil {
		c.held = getBuffer(minPooled)
		*c.held = (*c.held)[:0]
	}
	start := len(*c.held)
	head := append(slices.Grow(*c.held, estimate), 0, 0, 0, 0)
	head = protocol.AppendResponseHeader(head, p.key, p.version, p.correlationID)
	if a.Response != nil {
		a.Response.SetVersion(p.version)
		if head, err = wire.AppendResponse(head, a.Response); err != nil {
			return err
		}
		a.Response = nil // not kept during a slow write
	}
	p.endListing()
	size := len(head) - start - 4
	for i := range a.Parts {
		size += len(a.Parts[i].Bytes)
		if r := a.Parts[i].Region; r != nil {
			size += r.Size()
		}
	}
	if size > math.MaxInt32 {
		return fmt.Errorf("response to API key %d has %d bytes, more than a frame holds", p.key, size)
	}
	binary.BigEndian.PutUint32(head[start:], uint32(size))
	*c.held = head
	switch {
	case size > maxSmallResponse:
		c.awaitResponseTurn(ctx, turns.Heavy, min(size, bytesPerWriteTurn))
	case p.measured.waits:
		c.awaitResponseTurn(ctx, turns.Woken, size)
	}
	switch {
	case len(a.Parts) > 0 || size > maxSmallResponse:
		return c.writeParts(ctx, a.Parts)
	case len(head) < holdBelow:
		return nil
	}
	return c.writeHeld()
}

// reserveResponse leases the memory for a large response. It returns the estimated size
// of what has yet to be encoded.
func (c *Conn) reserveResponse(ctx context.Context, p *pending) (int, *lease, error) {
	if p.answer.Response == nil {
		// A small incremental fetch can get a response for all partitions of its session.
		var size int64
		for i := range p.answer.Parts {
			size += int64(len(p.answer.Parts[i].Bytes))
		}
		l, err := c.leaseResponse(ctx, p.key, size)
		return 0, l, err
	}
	limit := c.server.cfg.responseLimit()
	s := measure(p.answer.Response, limit)
	size := s.encodedBytes()
	if size > limit {
		return 0, nil, tooLarge(p.key, "or more bytes in its response", size, limit)
	}
	l, err := c.leaseResponse(ctx, p.key, size)
	return int(size), l, err
}

// leaseResponse waits until a response may be written. The lease of a small one is nil.
func (c *Conn) leaseResponse(ctx context.Context, key int16, size int64) (*lease, error) {
	if size <= maxSmallResponse {
		return nil, nil
	}
	l, err := c.server.cfg.Memory.response.acquire(ctx, c, size)
	if errors.Is(err, errQueueFull) {
		c.log.Warn().Str("api", kmsg.NameForKey(key)).Int64("bytes", size).
			Msg("closing a connection because too many large responses wait for their clients; give the node more memory")
	}
	return l, err
}

// takeHeld returns the responses that are held. The caller writes them, and returns the buffer to its pool.
func (c *Conn) takeHeld() *[]byte {
	buf := c.held
	c.held = nil
	c.answered.Store(true)
	return buf
}

// writeHeld writes the responses that are held, if any.
func (c *Conn) writeHeld() error {
	if c.held == nil {
		return nil
	}
	buf := c.takeHeld()
	defer putBuffer(buf)
	c.setWriteDeadline()
	_, err := c.stream.Write(*buf)
	return err
}

// writeParts writes the responses that are held, and the parts of the last response. It does not set
// TCP_CORK, which costs more CPU time than the small packets between the regions do.
func (c *Conn) writeParts(ctx context.Context, parts []Part) error {
	head := c.takeHeld()
	g := newGather(ctx, c, *head, parts)
	defer g.done()
	err := g.add(*head)
	if len(*head) < copyBelow { // The gather has a copy, and the rest of the response may take long.
		putBuffer(head)
	} else {
		defer putBuffer(head)
	}
	if err != nil {
		return err
	}
	for i := range parts {
		p := &parts[i]
		if p.Region == nil {
			if err := g.add(p.Bytes); err != nil {
				return err
			}
			continue
		}
		if err := g.addRegion(p.Region); err != nil {
			return err
		}
		r := p.Region
		p.Region = nil
		r.Release()
	}
	return g.flush()
}

// setWriteDeadline gives the client another write timeout, but no more than
// the grace that is left once the connection is to end.
func (c *Conn) setWriteDeadline() {
	for _, l := range c.writing {
		l.waiting()
	}
	_ = c.netConn.SetWriteDeadline(time.Now().Add(c.server.cfg.WriteTimeout))
	// Looked at last: whoever sets it also sets the deadline, afterwards.
	if end := c.graceEnd.Load(); end != 0 {
		_ = c.netConn.SetWriteDeadline(wait.FromStamp(end))
	}
}
