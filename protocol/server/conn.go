package server

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/base/tlsconn"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

// Anonymous is the principal of a connection that did not authenticate.
const Anonymous = "User:ANONYMOUS"

// Conn is a client's connection. Its fields are set before the first request;
// SetClientSoftware is called by the handler of ApiVersions.
type Conn struct {
	// ID is unique within the process.
	ID uint64
	// Listener and Kind are those of the server.
	Listener string
	Kind     protocol.ListenerKind
	// RemoteAddr is the client's address.
	RemoteAddr net.Addr
	// Principal is the client's identity, such as User:alice.
	Principal string
	// TokenAuthenticated is true if the client logged in with a delegation token.
	TokenAuthenticated bool

	softwareName, softwareVersion string

	server  *Server
	log     zerolog.Logger
	netConn net.Conn        // the socket, for deadlines and for closing from outside
	stream  net.Conn        // carries the requests and responses: netConn or tls
	tls     *tlsconn.Conn   // nil without TLS, and before the handshake
	session *session        // nil without SASL
	tcp     *net.TCPConn    // netConn if it is a TCP connection without TLS, for sendfile
	raw     syscall.RawConn // of netConn, or nil if that is no TCP connection
	in      *input
	// cancel ends the context of run.
	cancel context.CancelFunc
	// idleArmed is set while the read deadline is the idle timeout.
	idleArmed bool
	// inFrame is set while a frame has been read only in part.
	inFrame bool
	// hasFailedRequest is set once a request has ended the reading, perhaps without having been handled.
	hasFailedRequest bool
	// used is set by the first request, or with SASL by the login.
	used atomic.Bool
	// answered is set once a response has been written.
	answered atomic.Bool
	// clientID caches the client ID of the last request, because the next request usually has the
	// same.
	clientID string
	// refusals are the produced batches that were recently refused. Only the reader goroutine uses
	// them.
	refusals batchRefusals

	// isNode is set once Config.IsFromNode has accepted a request.
	isNode  atomic.Bool
	history turnHistory

	// mutedUntil is when the next request may be read, as a wait.Stamp.
	mutedUntil atomic.Int64
	// deferredSince is when a quota began to withhold records from the connection's fetches, as a
	// wait.Stamp. It is 0 while no records are withheld.
	deferredSince atomic.Int64
	// lastActive is when a request was last read or a response written, as a wait.Stamp. A whole request's
	// wait for memory and the progress of a large response count too.
	lastActive atomic.Int64
	// unanswered counts the responses that the writer goroutine has not written yet.
	unanswered atomic.Int32
	// ahead is set if the APIs of all unanswered requests have API.RunsAhead, so that another such
	// request need not wait for their responses.
	ahead bool
	// clientGone is set if reading ended because the client has disconnected. Pending responses are
	// then discarded.
	clientGone atomic.Bool
	// graceEnd is the last write deadline during a shutdown, as a wait.Stamp.
	// It is 0 until the shutdown begins.
	graceEnd atomic.Int64

	// queue holds the pending responses for the writer goroutine, in request order. Its capacity is
	// MaxUnanswered. While it is full, the connection is not read. It is nil until a response first
	// has to wait, because most connections never need a writer.
	queue chan pending
	// held are encoded responses that share a write with the next one. It belongs to
	// the writer while responses are unanswered, and otherwise to the reader.
	held *[]byte
	// writing holds the shares of the server's budgets that the response being written occupies.
	writing [2]*lease
	// written is signalled when the writer has written all queued responses.
	written chan struct{}
	// writerDone is closed when the writer has ended.
	writerDone chan struct{}
}

// ClientSoftware returns the software name and version that the client has sent in ApiVersions
// (KIP-511). Both are empty before that request.
func (c *Conn) ClientSoftware() (name, version string) { return c.softwareName, c.softwareVersion }

// SetClientSoftware is called by the handler of ApiVersions.
func (c *Conn) SetClientSoftware(name, version string) {
	c.softwareName, c.softwareVersion = name, version
}

// Served returns the APIs that the listener serves, for ApiVersions: sorted by
// key, with the versions to list. The slice is shared and not to be changed.
func (c *Conn) Served() []VersionRange { return c.server.listed }

// newConn returns the connection without starting anything.
func newConn(s *Server, id uint64, nc net.Conn) *Conn {
	c := &Conn{
		ID: id, Listener: s.cfg.Listener, Kind: s.cfg.Kind, RemoteAddr: nc.RemoteAddr(), Principal: Anonymous,
		server: s, netConn: nc, stream: nc,
		ahead: true,
		log:   s.log.With().Uint64("connection", id).Stringer("remote", nc.RemoteAddr()).Logger(),
	}
	var plain syscall.RawConn // set if the socket carries the requests themselves
	if tcp, ok := nc.(*net.TCPConn); ok {
		if raw, err := tcp.SyscallConn(); err == nil {
			c.raw = raw
			if s.cfg.Security.TLS == nil {
				c.tcp, plain = tcp, raw
			}
		}
		// If the operating system rejects a buffer size, its default stays in effect.
		if n := s.cfg.SendBuffer; n > 0 {
			_ = tcp.SetWriteBuffer(n)
		}
		if n := s.cfg.ReceiveBuffer; n > 0 {
			_ = tcp.SetReadBuffer(n)
		}
	}
	if s.cfg.Security.SASL != nil {
		c.session = new(session)
	}
	c.in = newInput(nc, plain, s.cfg.Memory)
	c.noteActivity()
	return c
}

// run serves the connection until it ends, and returns after its goroutines have exited. It closes
// the connection, unless it has passed it to Config.Handover. parent is the server's context. ctx
// is the connection's context, which c.cancel ends.
func (c *Conn) run(parent, ctx context.Context) {
	cancel := c.cancel
	// When ctx ends, reads fail at once, and writes get shutdownGrace to finish.
	stop := context.AfterFunc(ctx, func() {
		end := time.Now().Add(shutdownGrace)
		c.graceEnd.Store(wait.Stamp(end))
		_ = c.netConn.SetReadDeadline(time.Unix(1, 0))
		_ = c.netConn.SetWriteDeadline(end)
	})
	err := c.read(ctx, cancel)
	if c.cutShort(parent, err) {
		c.greet(parent)
	}
	if c.unanswered.Load() == 0 {
		_ = c.writeHeld() // the connection ends in any case
	}
	rest := c.in.rest()
	c.in.release()
	if errors.Is(err, errHandover) && stop() {
		cancel()
		_ = c.netConn.SetDeadline(time.Time{})
		c.server.cfg.Handover(rest)
		return
	}
	if isGone(err) && ctx.Err() == nil {
		c.clientGone.Store(true)
		cancel()
	}
	// The writer still writes the responses that were queued before reading ended.
	if c.queue != nil {
		close(c.queue)
		<-c.writerDone
	}
	cancel()
	stop()
	c.logEnd(err)
	if !c.answered.Load() && parent.Err() != nil {
		reset(c.netConn)
	}
	_ = c.stream.Close()
}

// noteActivity keeps the connection from counting as idle.
func (c *Conn) noteActivity() { c.lastActive.Store(wait.Stamp(time.Now())) }

// abort closes an admitted connection from another goroutine, and interrupts any wait of the
// connection.
func (c *Conn) abort() {
	c.clientGone.Store(true)
	c.cancel()
	_ = c.netConn.Close()
}

// logEnd logs why the connection ended. An invalid request is logged as a warning, because an
// operator would not learn of it otherwise. Any other cause is logged at debug level.
func (c *Conn) logEnd(err error) {
	if errors.Is(err, errUnreadable) {
		c.log.Warn().Err(err).Msg("closed the connection after an invalid request")
	} else if errors.Is(err, wire.ErrUnencodable) {
		c.log.Warn().Err(err).Msg("closed the connection because its response cannot be encoded")
	} else if e := c.log.Debug(); e.Enabled() {
		e.Err(err).Msg("connection closed")
	}
}

// errUnreadable is the error for client data that is not a request that this server supports.
var errUnreadable = errors.New("invalid request")

// cutShort reports whether a read error is due to the server's shutdown, and came between two
// frames, before any response on the connection. If the shutdown has dropped a request that was
// waiting, as for its turn, no later request may overtake it.
func (c *Conn) cutShort(parent context.Context, err error) bool {
	stop := parent.Err()
	return stop != nil && (errors.Is(err, stop) || errors.Is(err, os.ErrDeadlineExceeded)) &&
		!c.inFrame && !c.hasFailedRequest && !c.answered.Load() && c.queue == nil &&
		(c.tls != nil || c.server.cfg.Security.TLS == nil)
}

// greet waits briefly for the first request of a connection that the server's shutdown would close
// before any response, and serves that request. Clients interpret a close without any response as a
// sign that the server requires TLS or SASL, and some of them then stop retrying.
func (c *Conn) greet(parent context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(parent), greeting)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { _ = c.netConn.SetReadDeadline(time.Unix(1, 0)) })
	defer stop()
	c.idleArmed = false
	if other, err := c.startsWithPreface(ctx); other || err != nil {
		return
	}
	var f frame
	if err := c.readOne(ctx, cancel, &f); err != nil {
		c.logEnd(err)
	}
}

// greeting is how long greet waits for a first request that is in transit at the shutdown.
const greeting = 100 * time.Millisecond

// reset closes a connection with a TCP reset. The server does so at its shutdown if the connection
// has had no response, because fewer clients stop retrying after a reset than after a normal close.
func reset(nc net.Conn) {
	if tcp, ok := nc.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = nc.Close()
}

var errHandover = errors.New("connection speaks another protocol")

// isGone reports whether a read error is the end of the stream or a network error, so that the
// client can no longer be reached.
func isGone(err error) bool {
	var netErr net.Error
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.As(err, &netErr)
}

// read reads and handles requests until the connection ends.
func (c *Conn) read(ctx context.Context, cancel context.CancelFunc) error {
	if err := c.authenticate(ctx, cancel); err != nil {
		return err
	}
	if other, err := c.startsWithPreface(ctx); err != nil {
		return err
	} else if other {
		if c.session.expired(time.Now()) {
			return errSessionExpired
		}
		if admit := c.server.cfg.AdmitHandover; admit != nil && !admit(c) {
			return protocol.ErrClusterAuthorizationFailed
		}
		return errHandover
	}
	var f frame
	for {
		if err := c.readOne(ctx, cancel, &f); err != nil {
			return err
		}
	}
}

func (c *Conn) readOne(ctx context.Context, cancel context.CancelFunc, f *frame) error {
	defer c.release(f)
	if err := c.nextFrame(ctx, f); err != nil {
		if errors.Is(err, errFrameSize) && c.session.loggingIn() {
			return c.loginFailed(ctx, c.session.mechanism, "", err)
		}
		return err
	}
	err := c.dispatch(ctx, cancel, f)
	c.hasFailedRequest = err != nil
	return err
}

// startsWithPreface reports whether the connection begins with Config.Preface, and consumes the
// preface if so.
func (c *Conn) startsWithPreface(ctx context.Context) (bool, error) {
	preface := c.server.cfg.Preface
	if len(preface) == 0 {
		return false, nil
	}
	if err := c.awaitByte(ctx); err != nil {
		return false, err
	}
	if err := c.setFrameDeadline(ctx, 0); err != nil {
		return false, err
	}
	// Read as a frame size, the preface's first 4 bytes exceed the size of any request. So those
	// bytes are enough to distinguish the preface from a request.
	head, err := c.in.peek(4)
	if err != nil || !bytes.Equal(head, preface[:4]) {
		return false, err
	}
	if head, err = c.in.peek(len(preface)); err != nil || !bytes.Equal(head, preface) {
		return false, err
	}
	c.in.discard(len(preface))
	return true, nil
}
