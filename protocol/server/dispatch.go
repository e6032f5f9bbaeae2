package server

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

var (
	errUnsupported = fmt.Errorf("%w: unsupported API key or version", errUnreadable)
	errDecode      = fmt.Errorf("%w: malformed", errUnreadable)
)

// dispatch handles the request in a frame and sees to its answer. An error
// ends the connection once earlier answers have been written.
func (c *Conn) dispatch(ctx context.Context, cancel context.CancelFunc, f *frame) error {
	now := time.Now()
	previous := wait.FromStamp(c.lastActive.Swap(wait.Stamp(now)))
	if err := c.awaitRequestTurn(ctx, f, now.Sub(previous)); errors.Is(err, errAbandoned) && !c.session.loggingIn() {
		c.history.hasLeft = true
		return nil // Records with acks=0 may follow.
	} else if err != nil {
		return err
	}
	if c.session == nil {
		c.used.Store(true)
	} else if pass, err := c.checkSession(ctx, f, now); !pass {
		return err
	}
	h, body, err := protocol.ParseRequestHeader(f.bytes)
	if err != nil {
		return fmt.Errorf("%w: %w", errDecode, err)
	}
	api := c.server.api(h.Key)
	if api == nil {
		return unsupported(h, nil)
	}
	if !(api.RunsAhead && c.ahead) {
		f.waiting()
		if err := c.awaitWritten(ctx); err != nil {
			return err
		}
		f.working()
	}
	if err := c.awaitUnmuted(ctx, f); err != nil {
		return err
	}
	p := pending{key: h.Key, version: h.Version, correlationID: h.CorrelationID, runsAhead: api.RunsAhead}
	if h.Version < api.Min || h.Version > api.Max {
		if h.Key != protocol.KeyAPIVersions {
			return unsupported(h, api)
		}
		f.waiting()
		p.version = 0
		p.measured.stats = c.server.cfg.Latencies.countRequest(c, p.key, p.version)
		p.answer = tooNewAPIVersions(api)
		return c.answer(ctx, cancel, &p)
	}
	req := &Request{
		Key: h.Key, Version: h.Version, CorrelationID: h.CorrelationID, ClientID: c.internClientID(h.ClientID),
		Conn: c, Received: now, FrameSize: len(f.bytes),
	}
	began := time.Since(now)
	if p.memory, err = c.decode(ctx, req, body); err != nil {
		return err
	}
	if isFromNode := c.server.cfg.IsFromNode; isFromNode != nil && !c.isNode.Load() && isFromNode(req) {
		c.isNode.Store(true)
	}
	req.stats = c.server.cfg.Latencies.countRequest(c, slotOf(req), req.Version)
	if c.server.cfg.Authorize != nil {
		if err := c.server.cfg.Authorize(ctx, req); err != nil {
			p.release()
			return err
		}
	}
	if err := c.server.awaitListing(ctx, &p, req.Body); err != nil {
		p.release()
		return err
	}
	p.measured = measurement{stats: req.stats, received: now}
	p.measured.started = p.measured.elapsed()
	p.answer = c.handle(ctx, api, req)
	p.measured.handled, p.measured.waits = time.Since(now), p.answer.Wait != nil
	c.history.noteHandled(p.measured.handled - began)
	// From here on the request waits for its client or for an event.
	f.waiting()
	p.memory.waiting()
	if p.answer.Brief && !api.RunsAhead && c.held == nil {
		// The next request would wait for this response anyway, so the writer need not be woken.
		c.release(f)
		c.await(ctx, &p)
	}
	if p.followed = api.RunsAhead && c.nextRunsAhead(f); p.followed {
		c.history.followers++
	} else {
		c.history.followers = 0
	}
	// Neither the frame nor the decoded request is kept during a slow write.
	c.release(f)
	if c.server.cfg.Throttle == nil {
		return c.answer(ctx, cancel, &p)
	}
	if err := c.answer(ctx, cancel, &p); err != nil {
		return err
	}
	if d := c.server.cfg.Throttle(req); d > 0 && !wait.Sleep(ctx, d) {
		return ctx.Err()
	}
	return nil
}

// handle calls the handler. It may hold locks and have changed half of
// something: a panic ends the process, and says before what was asked.
func (c *Conn) handle(ctx context.Context, api *API, req *Request) Answer {
	panics := true
	defer c.blame(req.Key, req.Version, &panics)
	a := api.Serve(ctx, req)
	panics = false
	return a
}

// blame is deferred where a panic ends the process.
func (c *Conn) blame(key, version int16, panics *bool) {
	if *panics {
		c.log.WithLevel(zerolog.FatalLevel).Int16("api_key", key).Int16("api_version", version).
			Msg("bug: a request handler panicked; exiting")
	}
}

// tooNewAPIVersions answers an ApiVersions request of a version that is not
// served: in version 0, with no range but its own, so that the client can ask
// again (KIP-511).
func tooNewAPIVersions(api *API) Answer {
	resp := kmsg.NewPtrApiVersionsResponse()
	resp.ErrorCode = int16(protocol.ErrUnsupportedVersion)
	k := kmsg.NewApiVersionsResponseApiKey()
	k.ApiKey, k.MinVersion, k.MaxVersion = api.Key, api.Min, api.Max
	resp.ApiKeys = append(resp.ApiKeys, k)
	return Answer{Response: resp}
}

// internClientID returns the client id as a string that does not alias the frame.
func (c *Conn) internClientID(id []byte) string {
	if string(id) != c.clientID {
		c.clientID = string(id)
	}
	return c.clientID
}

// hangupCheckInterval is how often a reader that waits for earlier responses checks whether its client has left.
// Ordinary waits are shorter, so a client that closes its side after its last request is still served.
const hangupCheckInterval = 10 * time.Second

// awaitWritten waits until all responses so far have been written. The writer disposes of those that it cannot
// write, so this ends. It returns an error if ctx has ended during the wait.
func (c *Conn) awaitWritten(ctx context.Context) error {
	if c.unanswered.Load() == 0 {
		c.ahead = true
		return nil
	}
	for c.unanswered.Load() > 0 {
		// Nothing reads from the connection meanwhile, and a request may ask to wait for weeks.
		if !wait.ReceiveWithin(context.Background(), c.written, hangupCheckInterval) && c.hasLeft() {
			c.clientGone.Store(true)
			c.cancel()
		}
	}
	c.ahead = true
	return ctx.Err()
}

// nextRunsAhead reports whether the request after f has arrived completely and can be
// handled at once.
func (c *Conn) nextRunsAhead(f *frame) bool {
	next := c.in.buf[c.in.r+f.discard : c.in.w]
	if len(next) < 6 || int(frameSize(next)) > len(next)-4 || c.mutedUntil.Load() > 0 || c.server.cfg.Throttle != nil {
		return false
	}
	api := c.server.api(int16(binary.BigEndian.Uint16(next[4:])))
	return api != nil && api.RunsAhead
}

// answer writes a response, or queues it for the writer if it must wait for an event or
// for earlier responses.
func (c *Conn) answer(ctx context.Context, cancel context.CancelFunc, p *pending) error {
	if p.answer.Wait == nil && c.unanswered.Load() == 0 {
		if p.followed {
			return c.add(ctx, p) // it is written with the next response
		}
		return c.write(ctx, p)
	}
	if c.queue == nil {
		c.queue = make(chan pending, c.server.cfg.MaxUnanswered)
		c.written = make(chan struct{}, 1)
		c.writerDone = make(chan struct{})
		go c.runWriter(ctx, cancel)
	}
	c.ahead = c.ahead && p.runsAhead
	c.unanswered.Add(1)
	c.queue <- *p
	return nil
}

// unsupported names the request and its client, because the client sees only a closed connection.
// api is nil if the listener does not serve the key.
func unsupported(h protocol.RequestHeader, api *API) error {
	served := "this listener does not serve it"
	if api != nil {
		served = fmt.Sprintf("the supported versions are %d to %d", api.Min, api.Max)
	}
	return fmt.Errorf("%w: %s (key %d) version %d from client ID %.100q; %s", errUnsupported, kmsg.NameForKey(h.Key), h.Key, h.Version, h.ClientID, served)
}
