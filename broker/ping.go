package broker

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/wire/liveness"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// pinger pings one incarnation of a peer.
type pinger struct {
	own  protocol.NodeID
	peer liveness.Peer
	log  zerolog.Logger
	dial func(context.Context, protocol.NodeID) (PeerConn, error)
	stop context.CancelFunc
	due  chan struct{} // size 1: a ping that is late stands for those after it

	// reached is set by the first response. Before it, the peer may be no klamm broker, or not listen yet.
	reached atomic.Bool
	// hasDeclined is set if the peer does not agree to early fencing.
	hasDeclined atomic.Bool
	roundTrips  delayWindow
	ticks       atomic.Int32 // since the last response
	refused     atomic.Bool  // the last attempt to connect failed, but not because of the network
	// fencedAt is the offset of the peer's metadata if that has this broker as fenced, or 0.
	fencedAt atomic.Int64
	// writes is from the last response, or nil.
	writes atomic.Pointer[liveness.Writes]
	// behind are the peer's followers that its last response has named as behind, or nil.
	behind atomic.Pointer[[]protocol.NodeID]
}

// tick requests a ping, and returns missed.
func (p *pinger) tick() (ticks int32, wasReached bool) {
	if !p.hasDeclined.Load() {
		p.ticks.Add(1)
	}
	ticks, wasReached = p.missed()
	wait.Signal(p.due)
	return ticks, wasReached
}

// missed returns for how many ticks the oldest ping has had no response.
func (p *pinger) missed() (ticks int32, wasReached bool) {
	wasReached = p.reached.Load() // This is read first, because the first response resets ticks before it sets reached.
	return p.ticks.Load() - 1, wasReached
}

// missedLimit returns after how many ticks without a response a peer is reported.
func missedLimit(wasReached bool) int32 {
	if wasReached {
		return silentTicks
	}
	return unreachedTicks
}

// delay returns the recent round-trip time, or for how long a reported peer has not responded.
func (p *pinger) delay() time.Duration {
	if ticks, wasReached := p.missed(); ticks >= missedLimit(wasReached) {
		return time.Duration(ticks) * pingInterval
	}
	return p.roundTrips.tail()
}

// run returns when ctx ends, or if the peer does not agree to early fencing.
func (p *pinger) run(ctx context.Context) {
	for backoff := wait.NewBackoff(pingInterval, maxPingBackoff); p.pingOnNewConnection(ctx); {
		pause := backoff.Next()
		for ; pause > pingInterval && !p.reached.Load(); pause -= pingInterval {
			wait.Receive(ctx, p.due)
		}
	}
	p.hasDeclined.Store(true)
	p.ticks.Store(0)
}

// pingOnNewConnection pings until the connection fails, and reports whether to try again.
func (p *pinger) pingOnNewConnection(ctx context.Context) bool {
	var conn PeerConn
	for {
		select {
		case <-p.due:
		case <-ctx.Done():
			return false
		}
		if conn == nil {
			attempt, cancel := context.WithTimeout(ctx, pingTimeout)
			var err error
			conn, err = p.dial(attempt, p.peer.ID)
			p.refused.Store(err != nil && attempt.Err() == nil && !unreachable(err))
			cancel()
			if err != nil {
				return true
			}
			defer conn.Close()
		}
		began := time.Now()
		agreed, err := p.ping(ctx, conn)
		if err != nil {
			return true
		}
		p.roundTrips.add(time.Since(began))
		if !p.reached.Load() {
			p.log.Info().Int32("peer", int32(p.peer.ID)).Bool("early_fencing", agreed).Msg("a broker responded to the first ping")
		}
		if !agreed {
			return false
		}
		if p.ticks.Swap(0) > silentTicks && p.reached.Load() {
			p.log.Info().Int32("peer", int32(p.peer.ID)).Msg("a broker responds again")
		}
		p.reached.Store(true)
	}
}

// unreachable reports whether a network partition explains a failure to connect. A reset, a failed
// login or an unknown host name is a response.
func unreachable(err error) bool {
	if dns, ok := errors.AsType[*net.DNSError](err); ok {
		return !dns.IsNotFound
	}
	if netErr, ok := errors.AsType[net.Error](err); ok && netErr.Timeout() {
		return true
	}
	errno, _ := errors.AsType[syscall.Errno](err)
	return errno == syscall.EHOSTUNREACH || errno == syscall.EHOSTDOWN || errno == syscall.ENETUNREACH || errno == syscall.ENETDOWN
}

func (p *pinger) ping(ctx context.Context, conn PeerConn) (agreed bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	resp, err := conn.Request(ctx, liveness.NewPing(p.own))
	if err != nil {
		return false, err
	}
	versions, ok := resp.(*kmsg.ApiVersionsResponse)
	if ok {
		p.fencedAt.Store(liveness.FencedAt(&versions.UnknownTags))
		p.behind.Store(new(liveness.BehindOf(&versions.UnknownTags)))
		p.writes.Store(new(liveness.WritesOf(&versions.UnknownTags)))
	}
	return ok && liveness.IsPing(&versions.UnknownTags), nil
}

// withPings makes ApiVersions respond to pings, if this broker agrees to early fencing.
func (b *Broker) withPings(versions server.API) server.API {
	handle := versions.Handle
	if b.cfg.Detection.Dial != nil {
		versions.Handle = func(ctx context.Context, req *server.Request) server.Answer {
			ping := req.Body.(*kmsg.ApiVersionsRequest)
			if !liveness.IsPing(&ping.UnknownTags) {
				return handle(ctx, req)
			}
			resp := kmsg.NewPtrApiVersionsResponse()
			liveness.MarkPing(&resp.UnknownTags)
			if !req.Conn.LoggingIn() {
				b.respondToPing(ping, resp)
			}
			return server.Answer{Response: resp}
		}
	}
	return versions
}

// respondToPing adds what only a peer that has logged in may learn to the response.
func (b *Broker) respondToPing(ping *kmsg.ApiVersionsRequest, resp *kmsg.ApiVersionsResponse) {
	img, m := b.received.Image(), b.monitor
	if sender, isRegistered := img.Broker(liveness.Sender(&ping.UnknownTags)); isRegistered {
		if sender.Fenced {
			liveness.SetFencedAt(&resp.UnknownTags, img.Offset())
			return
		}
		m.pings.note(sender.ID, time.Now())
	}
	liveness.SetStatus(&resp.UnknownTags, ping, m.writes.recent(), m.pings.behindBrokers()...)
}
