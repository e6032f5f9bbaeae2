package sim

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// rawConn is a connection on which the test writes the frames itself. protocol/client matches responses by their
// correlation IDs, and so would not notice a wrong order.
type rawConn struct {
	net.Conn
	v        *visitor
	clientID string
	exposure exposure
	// sent and received are the correlation IDs of the latest request and of the latest request that was awaited.
	sent, received int32
	// lastOffset is that of the latest acknowledged batch.
	lastOffset int64
	// readPause is the pause after each slowChunk bytes of a response.
	readPause time.Duration
}

const slowChunk = 32 << 10

// open connects and logs in.
func (v *visitor) open() (*rawConn, error) {
	ctx, cancel := context.WithTimeout(v.run.w.done, patience)
	defer cancel()
	nc, err := client.DialStream(ctx, addressOfPort(v.node.id, v.port), v.config())
	if err != nil {
		return nil, err
	}
	return &rawConn{Conn: nc, v: v, clientID: v.name, lastOffset: -1}, nil
}

// openChecked is open for a client that must be served. It returns nil if the connection has failed.
func (v *visitor) openChecked() *rawConn {
	e := exposure{began: time.Now()}
	c, err := v.open()
	if err != nil {
		v.checkFailure(e, err)
		return nil
	}
	e.isEstablished = v.port == securePort && v.user != ""
	c.exposure = e
	return c
}

// frames encodes requests with the next correlation IDs.
func (c *rawConn) frames(probes ...probe) (data []byte) {
	for _, p := range probes {
		c.sent++
		data = append(data, p.frame(c.sent, c.clientID)...)
	}
	return data
}

// send writes bytes, and reports whether all were accepted. A later read reports why they were not.
func (c *rawConn) send(data []byte) bool {
	_ = c.SetWriteDeadline(time.Now().Add(drainTime))
	_, err := c.Write(data)
	return err == nil
}

// sendInPieces lets frames arrive together, and cuts them at any byte.
func (c *rawConn) sendInPieces(v *visitor, data []byte) {
	for cuts := v.rng.IntN(5); cuts > 0 && len(data) > 0; cuts-- {
		size := v.rng.IntN(min(len(data), oneOf(v.rng, 8, 5<<10, len(data))))
		if !c.send(data[:size]) {
			return
		}
		data = data[size:]
		v.pause(0, 5*time.Millisecond)
	}
	c.send(data)
}

func (c *rawConn) readFrame() ([]byte, error) {
	_ = c.SetReadDeadline(time.Now().Add(patience))
	var head [4]byte
	if _, err := io.ReadFull(c, head[:]); err != nil {
		return nil, err
	}
	size := int(binary.BigEndian.Uint32(head[:]))
	if size > maxRequestMemory {
		c.v.run.w.failf("%s gets a response that claims %d bytes", c.v.name, size)
		return nil, protocol.ErrHeader
	}
	frame := make([]byte, size)
	for rest := frame; len(rest) > 0; {
		n, err := io.ReadFull(c, rest[:min(len(rest), slowChunk)])
		if err != nil {
			return nil, err
		}
		if rest = rest[n:]; len(rest) > 0 && c.readPause > 0 {
			c.v.pause(c.readPause*3/4, c.readPause)
			_ = c.SetReadDeadline(time.Now().Add(patience))
		}
	}
	return frame, nil
}

// errWrongResponse ends a client after the run has failed.
var errWrongResponse = errors.New("the response is wrong")

// receive checks the responses to requests that were sent in this order.
func (c *rawConn) receive(probes ...probe) error {
	w := c.v.run.w
	for _, p := range probes {
		if c.received++; p.check == nil {
			continue
		}
		frame, err := c.readFrame()
		if err != nil {
			return err
		}
		c.exposure.isEstablished = c.exposure.isEstablished || c.v.port != securePort
		resp := p.req.ResponseKind()
		id, body, err := protocol.ParseResponseHeader(frame, p.req.Key(), p.req.GetVersion())
		if id != c.received {
			w.failf("%s gets a response out of order: it is for request %d instead of %d", c.v.name, id, c.received)
			return errWrongResponse
		}
		if err != nil || resp.ReadFrom(body) != nil {
			w.failf("%s cannot decode the response to %s v%d", c.v.name, kmsg.NameForKey(p.req.Key()), p.req.GetVersion())
			return errWrongResponse
		}
		if !c.v.checkResponse(p, resp) {
			return errWrongResponse
		}
		c.checkOffsets(resp)
		c.v.run.count(&w.check.orderedResponses)
	}
	return nil
}

// checkOffsets checks that a connection's batches are appended in the order of their requests.
func (c *rawConn) checkOffsets(resp kmsg.Response) {
	produced, ok := resp.(*kmsg.ProduceResponse)
	if !ok || c.v.run.isRestarting.Load() {
		return
	}
	for _, t := range produced.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 {
				continue
			}
			if p.BaseOffset <= c.lastOffset {
				c.v.run.w.failf("the batches of %s are appended out of order: offset %d follows %d", c.v.name, p.BaseOffset, c.lastOffset)
			}
			c.lastOffset = p.BaseOffset
		}
	}
}

// exchange sends requests and then a tail of bytes, while it reads the responses. It reports whether all have arrived.
func (c *rawConn) exchange(probes []probe, tail []byte) bool {
	data, writer := append(c.frames(probes...), tail...), c.v.fork()
	var writing sync.WaitGroup
	defer writing.Wait()
	writing.Go(func() { c.sendInPieces(writer, data) })
	err := c.receive(probes...)
	if err != nil {
		c.exposure.sessionMayHaveEnded = time.Since(c.exposure.began) >= c.v.run.limits.session
		c.v.checkFailure(c.exposure, err)
		_ = c.Close()
	}
	return err == nil
}

// awaitEnd checks that the server closes the connection without another response.
func (c *rawConn) awaitEnd(after string) {
	defer func() { _ = c.Close() }()
	_ = c.SetReadDeadline(time.Now().Add(patience))
	switch _, err := c.Read(make([]byte, 1)); {
	case err == nil:
		c.v.run.w.failf("invariant 13: %s gets a response after %s", c.v.name, after)
	case errors.Is(err, os.ErrDeadlineExceeded):
		c.v.run.w.failf("invariant 13: %s keeps its connection after %s", c.v.name, after)
	default:
		c.v.run.count(&c.v.run.w.check.refusedRequests)
	}
}

// burst draws the requests that a client has in flight. Runs of Produce requests are handled ahead of their responses.
func (v *visitor) burst() (probes []probe) {
	for range 1 + v.rng.IntN(4) {
		if v.rng.IntN(2) == 0 {
			probes = append(probes, v.anyProbe())
			continue
		}
		for range 1 + v.rng.IntN(6) {
			probes = append(probes, v.produce(v.uniqueName(), oneOf[int16](v.rng, -1, -1, 1, 0)))
		}
	}
	return append(probes, oneOf(v.rng, v.apiVersions(), v.produce(v.uniqueName(), 1)))
}

// pipeline sends bursts of requests, and checks the order of the responses.
func (v *visitor) pipeline() {
	v.pickListener()
	c := v.openChecked()
	if c == nil {
		return
	}
	defer func() { _ = c.Close() }()
	for bursts := 1 + v.rng.IntN(4); bursts > 0 && v.visits.Err() == nil && c.exchange(v.burst(), nil); bursts-- {
		v.pause(0, time.Second)
	}
}
