package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

// VersionRange is an API with the versions that ApiVersions lists, both inclusive.
type VersionRange struct {
	Key, Min, Max int16
}

// Server serves one listener.
type Server struct {
	cfg    Config
	log    zerolog.Logger
	byKey  []*API
	listed []VersionRange
	// listings has a semaphore of size maxListings for each API key.
	listings map[int16]chan struct{}

	lastID atomic.Uint64
}

// New returns a server of the APIs. It starts nothing.
func New(cfg Config, apis []API, log zerolog.Logger) (*Server, error) {
	if err := cfg.setDefaults(); err != nil {
		return nil, err
	}
	s := &Server{
		cfg: cfg, listings: make(map[int16]chan struct{}),
		log: log.With().Str("component", "server").Str("listener", cfg.Listener).Logger(),
	}
	s.cfg.Connections.serve(cfg.Listener)
	for _, api := range slices.SortedFunc(slices.Values(apis), func(a, b API) int { return int(a.Key) - int(b.Key) }) {
		if err := s.addAPI(api); err != nil {
			return nil, err
		}
		s.listings[api.Key] = make(chan struct{}, maxListings)
	}
	return s, nil
}

func (s *Server) addAPI(api API) error {
	info, ok := protocol.API(api.Key)
	switch {
	case !ok:
		return fmt.Errorf("%d is not an API key", api.Key)
	case !info.On.Has(s.cfg.Kind):
		return fmt.Errorf("%s is not served on a %s listener", info.Name, s.cfg.Kind)
	case api.Handle == nil:
		return fmt.Errorf("%s has no handler", info.Name)
	case api.Access == nil && s.cfg.RequireAccessRules:
		return fmt.Errorf("%s has no access rule", info.Name)
	case api.Min > api.Max || api.Min < info.Min || api.Max > info.Max || api.Max > kmsg.RequestForKey(api.Key).MaxVersion():
		return fmt.Errorf("%s: versions %d to %d are not within %d to %d", info.Name, api.Min, api.Max, info.Min, info.Max)
	case s.api(api.Key) != nil:
		return fmt.Errorf("%s is given twice", info.Name)
	}
	for len(s.byKey) <= int(api.Key) {
		s.byKey = append(s.byKey, nil)
	}
	s.byKey[api.Key] = &api
	if info.IsListed() {
		r := VersionRange{Key: api.Key, Min: api.Min, Max: api.Max}
		if api.Min == info.Min {
			r.Min = info.ListedMin()
		}
		s.listed = append(s.listed, r)
	}
	return nil
}

// api returns the served API of that key, or nil.
func (s *Server) api(key int16) *API {
	if key < 0 || int(key) >= len(s.byKey) {
		return nil
	}
	return s.byKey[key]
}

// Serve accepts connections from ln until ctx ends, takes in those too that the
// system has completed by then, as far as a moment allows, closes ln, lets every
// connection write the answers that it owes, and returns when all its goroutines
// have ended.
func (s *Server) Serve(ctx context.Context, ln net.Listener) error {
	var conns sync.WaitGroup
	defer conns.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer func() { _ = ln.Close() }()
	interrupted := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(interrupted)
		interrupt(ln)
	})
	defer stop()
	lobby := newLobby(s, ln)
	defer lobby.empty(func(nc net.Conn) { s.serve(ctx, nc, &conns) })
	for ctx.Err() == nil {
		nc, err := lobby.accept(ctx)
		switch {
		case err == nil:
			if s.cfg.Connections.awaitRate(ctx, s.cfg.Listener, func() bool { return peerHasClosed(nc) }) != nil {
				reset(nc)
				break
			}
			s.serve(ctx, nc, &conns)
		case ctx.Err() != nil:
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("accept on %s: %w", ln.Addr(), err)
		default:
			// Out of descriptors, most often: connections that end will cure it.
			s.log.Error().Err(err).Msg("accept failed")
			wait.Sleep(ctx, acceptPause)
		}
	}
	<-interrupted
	// For so long only: others may connect faster than this accepts.
	for until := time.Now().Add(greeting); awaitsAccept(ln, until); {
		nc, err := ln.Accept()
		if err != nil {
			break
		}
		s.serve(ctx, nc, &conns)
	}
	return nil
}

// serve runs a connection, unless it is one too many.
func (s *Server) serve(ctx context.Context, nc net.Conn, conns *sync.WaitGroup) {
	if s.cfg.OnAccept != nil {
		s.cfg.OnAccept(nc)
	}
	c := newConn(s, s.lastID.Add(1), nc)
	if !s.cfg.Connections.withinQuota(c) {
		s.log.Warn().Stringer("remote", nc.RemoteAddr()).Msg("refused a connection: its address exceeds its connection_creation_rate quota")
		_ = nc.Close()
		return
	}
	// Once the connection is admitted, another one may replace it.
	connCtx, cancel := context.WithCancel(ctx)
	c.cancel = cancel
	if !s.cfg.Connections.admit(c) {
		cancel()
		s.log.Warn().Stringer("remote", nc.RemoteAddr()).Msg("refused a connection: max.connections, max.connections.per.ip or the limit of open files is reached")
		_ = nc.Close()
		return
	}
	conns.Go(func() {
		defer s.cfg.Connections.leave(c)
		c.run(ctx, connCtx)
	})
}

// interrupt ends a wait in Accept.
func interrupt(ln net.Listener) {
	if tcp, ok := ln.(tcpListener); !ok || tcp.SetDeadline(time.Unix(1, 0)) != nil {
		_ = ln.Close()
	}
}

// tcpListener is what a *net.TCPListener has.
type tcpListener interface {
	SetDeadline(time.Time) error
	SyscallConn() (syscall.RawConn, error)
}

// acceptPause keeps a failing accept from spinning.
const acceptPause = 100 * time.Millisecond

// Connections is the number of the listener's connections that are open.
func (s *Server) Connections() int { return s.cfg.Connections.of(s.cfg.Listener) }
