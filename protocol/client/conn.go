package client

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/klamm/klamm/internal/base/dial"
	"github.com/klamm/klamm/internal/base/reuse"
	"github.com/klamm/klamm/internal/base/tlsconn"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

// Config is what a connection is made from. Zero values mean the defaults named.
type Config struct {
	// ClientID is sent with every request.
	ClientID string
	// MaxFrame is the largest response that is read. Default 128 MiB: a
	// snapshot chunk or a fetch exceeds its limit by one batch at most.
	MaxFrame int32
	// Serial is for one request at a time with large responses. The caller reads the
	// response itself, into a reused buffer: its bytes are valid until the next request.
	// A request whose context ends also closes the connection.
	Serial bool
	// Peer, if set, is the node that the caller expects at the address. Dial fails with
	// ErrWrongPeer if another node responds (KIP-1242). A peer that does not serve
	// ApiVersions v5 cannot be verified and is accepted.
	Peer *Peer
	// StallTimeout, if positive, fails the connection with ErrStalled when a request is
	// pending and no byte arrives for this long. It must exceed the time for which the
	// peer may hold a request. A response that keeps arriving never times out.
	StallTimeout time.Duration
	// Silence, if positive, closes the connection when the peer's host acknowledges
	// nothing for this long. The kernel's default is many minutes.
	Silence time.Duration
	// ReceiveBuffer, if positive, is the socket's receive buffer in bytes.
	ReceiveBuffer int
	// SASL, if set, logs in before the first request and again before the session expires.
	SASL sasl.Mechanism
	// Dialer is the node's dialer, which also runs TLS. Default: plain TCP with Kafka's
	// default timeouts.
	Dialer *dial.Dialer
	// Dial, if set, opens the connection in place of Dialer, and is responsible for the
	// socket options (Silence, ReceiveBuffer).
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

func (cfg *Config) connect(ctx context.Context, addr string) (net.Conn, error) {
	if cfg.Dial != nil {
		return cfg.Dial(ctx, "tcp", addr)
	}
	return cmp.Or(cfg.Dialer, new(dial.Dialer)).Dial(ctx, addr, dial.Options{Silence: cfg.Silence, ReceiveBuffer: cfg.ReceiveBuffer})
}

// ErrClosed is what requests return after Close.
var ErrClosed = errors.New("connection is closed")

// Conn is one connection to a peer.
type Conn struct {
	cfg      Config
	addr     string
	netConn  net.Conn
	versions map[int16]versionRange // read only once Dial has returned
	// turn is held (by its one slot being taken) by whoever writes.
	turn chan struct{}
	// renewAt is when the login must be renewed, or zero. The turn guards it.
	renewAt time.Time
	// done is closed when the connection has failed, and the reader has ended.
	done chan struct{}
	// in is where responses are read from, reused their memory; both of the reader.
	in       *bufio.Reader
	reused   reused
	progress progressReader

	// mu guards what follows.
	mu     sync.Mutex
	lastID int32
	calls  map[int32]*call
	err    error // why the connection has failed
	stall  stallWatch
}

type versionRange struct{ min, max int16 }

// call is a request that has not been answered. It stays when its caller has
// given up, so that the late response is known and dropped.
type call struct {
	resp kmsg.Response
	done chan error // size 1: the reader never waits for a caller that gave up
}

// Dial connects to addr, logs in and asks the peer for its versions. ctx bounds all three.
func Dial(ctx context.Context, addr string, cfg Config) (*Conn, error) {
	c, err := open(ctx, addr, cfg)
	if err != nil {
		return nil, err
	}
	setLinger(c.netConn, closeWithReset) // also if the process is killed
	if err := c.negotiate(ctx); err != nil {
		_ = c.Close()
		return nil, fmt.Errorf("handshake with %s: %w", addr, err)
	}
	return c, nil
}

// serialReadBytes lets one read take a Fetch response with a few small batches.
const serialReadBytes = 16 << 10

// open connects to addr and logs in.
func open(ctx context.Context, addr string, cfg Config) (*Conn, error) {
	if cfg.MaxFrame == 0 {
		cfg.MaxFrame = 128 << 20
	}
	nc, err := cfg.connect(ctx, addr)
	if err != nil {
		return nil, err
	}
	c := &Conn{
		cfg:      cfg,
		addr:     addr,
		netConn:  nc,
		turn:     make(chan struct{}, 1),
		done:     make(chan struct{}),
		progress: progressReader{r: nc, opened: time.Now()},
		calls:    make(map[int32]*call),
	}
	if cfg.Serial {
		c.in = bufio.NewReaderSize(&c.progress, serialReadBytes)
	} else {
		c.in = bufio.NewReader(&c.progress)
		go c.read()
	}
	if cfg.SASL == nil {
		return c, nil
	}
	if err := c.login(ctx); err != nil {
		_ = c.Close()
		return nil, fmt.Errorf("handshake with %s: %w", addr, err)
	}
	return c, nil
}

// Close ends the connection and waits for its goroutine, if it has one. Requests that wait
// return ErrClosed.
func (c *Conn) Close() error {
	c.fail(ErrClosed)
	<-c.done
	return nil
}

// Done is closed when the connection has failed or been closed: the peer's
// death shows here at once, without a request. (A Serial one shows it at the next.)
func (c *Conn) Done() <-chan struct{} { return c.done }

// Err returns why the connection failed, ErrClosed after Close, nil before.
func (c *Conn) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// LocalAddr is our end of the connection, RemoteAddr the peer's.
func (c *Conn) LocalAddr() net.Addr { return c.netConn.LocalAddr() }

// RemoteAddr is the peer's end of the connection.
func (c *Conn) RemoteAddr() net.Addr { return c.netConn.RemoteAddr() }

// Version returns the version in which Request would send req, or
// ErrUnsupportedVersion if there is none that both sides know.
func (c *Conn) Version(req kmsg.Request) (int16, error) {
	v, ok := c.versions[req.Key()]
	if !ok || v.min > req.MaxVersion() {
		return 0, fmt.Errorf("%s serves no common version of %s: %w",
			c.netConn.RemoteAddr(), kmsg.NameForKey(req.Key()), protocol.ErrUnsupportedVersion)
	}
	return min(v.max, req.MaxVersion()), nil
}

// Request sends req in the highest version that both sides know and returns the
// response, whose error codes it does not look at. req's version is set.
func (c *Conn) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	version, err := c.Version(req)
	if err != nil {
		return nil, err
	}
	req.SetVersion(version)
	return c.RequestVersion(ctx, req)
}

// RequestVersion sends req in the version that it has.
func (c *Conn) RequestVersion(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp := req.ResponseKind()
	resp.SetVersion(req.GetVersion())
	if err := c.exchange(ctx, req, resp); err != nil {
		return nil, fmt.Errorf("%s to %s: %w", kmsg.NameForKey(req.Key()), c.netConn.RemoteAddr(), err)
	}
	return resp, nil
}

func (c *Conn) exchange(ctx context.Context, req kmsg.Request, resp kmsg.Response) error {
	return c.roundTrip(ctx, req, resp, c.write)
}

const requestBufferSize = 2 << 10

var requestBuffers = reuse.Pool{New: func() any { return new([requestBufferSize]byte) }}

func (c *Conn) roundTrip(ctx context.Context, req kmsg.Request, resp kmsg.Response, write func(context.Context, []byte) error) error {
	call := &call{resp: resp, done: make(chan error, 1)}
	id, err := c.register(call)
	if err != nil {
		return err
	}
	if c.cfg.StallTimeout > 0 {
		c.watchProgress()
		defer c.unwatchProgress()
	}
	buffer := requestBuffers.Get().(*[requestBufferSize]byte)
	defer requestBuffers.Put(buffer)
	frame := buffer[:4]
	frame = protocol.AppendRequestHeader(frame, req.Key(), req.GetVersion(), id, c.cfg.ClientID)
	if frame, err = wire.Append(frame, req); err != nil {
		c.forget(id)
		return err
	}
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	if err := write(ctx, frame); err != nil {
		c.forget(id)
		return err
	}
	if c.cfg.Serial {
		return c.receive(ctx, call)
	}
	select {
	case err := <-call.done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (c *Conn) register(call *call) (int32, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil {
		return 0, c.err
	}
	c.lastID = (c.lastID + 1) & math.MaxInt32
	for c.calls[c.lastID] != nil {
		c.lastID = (c.lastID + 1) & math.MaxInt32
	}
	c.calls[c.lastID] = call
	return c.lastID, nil
}

// forget drops a call that was not sent.
func (c *Conn) forget(id int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.calls, id)
}

// write writes a frame when it is its turn.
func (c *Conn) write(ctx context.Context, frame []byte) error {
	select {
	case c.turn <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-c.turn }()
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := c.maybeRenewLogin(ctx); err != nil {
		return err
	}
	return c.writeFrame(ctx, frame)
}

// tlsWriteGrace is how long a TLS write may go on after its context has ended. Any timeout
// breaks a TLS connection, even before the first byte, so only a blocked write gets one.
const tlsWriteGrace = 100 * time.Millisecond

// writeFrame writes a frame for the holder of the turn. A frame that was begun and not
// finished makes the connection useless.
func (c *Conn) writeFrame(ctx context.Context, frame []byte) error {
	_, encrypted := c.netConn.(*tlsconn.Conn)
	_ = c.netConn.SetWriteDeadline(time.Time{})
	ended := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		deadline := time.Unix(1, 0)
		if encrypted {
			deadline = time.Now().Add(tlsWriteGrace)
		}
		_ = c.netConn.SetWriteDeadline(deadline)
		close(ended)
	})
	n, err := c.netConn.Write(frame)
	if !stop() {
		<-ended // lest it sets the deadline of the next writer
		if n == 0 && err != nil && !encrypted {
			return ctx.Err() // the context ended first: nothing is amiss
		}
		_ = c.netConn.SetWriteDeadline(time.Time{}) // TLS also writes while it reads
	}
	if err != nil {
		c.fail(err)
		return c.Err()
	}
	return nil
}

// read hands responses to their calls until the connection fails.
func (c *Conn) read() {
	defer close(c.done)
	for c.readOne() {
	}
}

// readOne hands one response to its call, unless the connection fails.
func (c *Conn) readOne() bool {
	frame, err := c.readFrame()
	if err == nil {
		err = c.deliver(frame)
	}
	if err != nil {
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		c.fail(err)
	}
	return err == nil
}

// receive is readOne for the one request that is under way.
func (c *Conn) receive(ctx context.Context, call *call) error {
	stop := context.AfterFunc(ctx, func() { c.fail(ctx.Err()) })
	defer stop()
	reuse.Overwrite(c.reused.buf)
	c.readOne()
	return <-call.done
}

// readFrame reads a frame without its size.
func (c *Conn) readFrame() ([]byte, error) {
	r := c.in
	head, err := r.Peek(4)
	if err != nil {
		return nil, err
	}
	size := int32(binary.BigEndian.Uint32(head))
	if size < 4 || size > c.cfg.MaxFrame {
		if string(head) == "HTTP" {
			return nil, fmt.Errorf("the port serves HTTP, as a metrics listener does, instead of Kafka's protocol: %w", protocol.ErrHeader)
		}
		return nil, fmt.Errorf("response of %d bytes: %w", size, protocol.ErrHeader)
	}
	if head, err = r.Peek(8); err != nil {
		return nil, err
	}
	if id := int32(binary.BigEndian.Uint32(head[4:])); !c.waits(id) {
		// Before its bytes take the place of those of another one.
		return nil, fmt.Errorf("response to request %d, which was not sent", id)
	}
	_, _ = r.Discard(4)
	if !c.cfg.Serial {
		return readInSteps(r, nil, int(size))
	}
	frame, err := readInSteps(r, c.reused.take(int(size)), int(size))
	c.reused.buf = frame
	return frame, err
}

// firstStep is how much memory a claimed length alone gets.
const firstStep = 1 << 20

// readInSteps reads n bytes into buf, where there is room, or into another one that
// grows with what arrives.
func readInSteps(r io.Reader, buf []byte, n int) ([]byte, error) {
	buf = buf[:0]
	for len(buf) < n {
		have := len(buf)
		if cap(buf) == have {
			grown := make([]byte, have, min(n, max(firstStep, 2*have)))
			copy(grown, buf)
			buf = grown
		}
		buf = buf[:min(n, cap(buf))]
		if _, err := io.ReadFull(r, buf[have:]); err != nil {
			return buf[:0], err
		}
	}
	return buf, nil
}

// reused is memory that is used again. What one large response took is let go when
// it has not been needed for a while.
type reused struct {
	buf  []byte
	idle int // responses since one needed half of it
}

const mostIdle = 100

// take returns what there is for a response of n bytes.
func (r *reused) take(n int) []byte {
	r.idle++
	if n >= cap(r.buf)/2 {
		r.idle = 0
	}
	if r.idle > mostIdle {
		*r = reused{}
	}
	return r.buf
}

// waits tells whether a request has not been answered yet.
func (c *Conn) waits(id int32) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.calls[id] != nil
}

// deliver decodes a response into its call. An error fails the connection.
func (c *Conn) deliver(frame []byte) error {
	id := int32(binary.BigEndian.Uint32(frame))
	c.mu.Lock()
	call, ok := c.calls[id]
	delete(c.calls, id)
	c.mu.Unlock()
	if !ok {
		return fmt.Errorf("response to request %d, which was not sent", id)
	}
	_, body, err := protocol.ParseResponseHeader(frame, call.resp.Key(), call.resp.GetVersion())
	if err == nil {
		err = call.resp.ReadFrom(body)
	}
	if err != nil {
		err = fmt.Errorf("decode response: %w", err)
	}
	call.done <- err
	return err
}

// fail ends the connection for the first reason given.
func (c *Conn) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil {
		return
	}
	c.err = err
	if len(c.calls) == 0 {
		setLinger(c.netConn, closeNormally)
	}
	_ = c.netConn.Close()
	if c.stall.timer != nil {
		c.stall.timer.Stop()
	}
	if c.cfg.Serial {
		close(c.done)
	}
	for id, call := range c.calls {
		delete(c.calls, id)
		call.done <- err
	}
}

// Values of SO_LINGER. After a normal close, the kernel keeps retransmitting a request for minutes. The peer could
// then execute it long after the caller has repeated it and has made further changes. A reset drops that request.
const (
	closeNormally  = -1
	closeWithReset = 0
)

// setLinger decides how a TCP connection ends. It ignores other connections.
func setLinger(nc net.Conn, seconds int) {
	if encrypted, ok := nc.(*tlsconn.Conn); ok {
		nc = encrypted.Socket()
	}
	if tcp, ok := nc.(*net.TCPConn); ok {
		_ = tcp.SetLinger(seconds) // A socket that has failed sends nothing anyway.
	}
}
