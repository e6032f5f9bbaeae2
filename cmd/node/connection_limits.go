package node

import (
	"context"
	"maps"
	"net"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol/server"
)

const (
	// lookupTimeout bounds the lookup of one host.
	lookupTimeout = time.Second
	// lookupRetry is the pause before hosts that did not resolve are tried again.
	lookupRetry = 30 * time.Second
)

// connectionLimits keeps the listeners' limits up to date. The hosts of
// max.connections.per.ip.overrides are resolved in the background when that key changes.
type connectionLimits struct {
	protected string // the inter-broker listener
	lookup    func(ctx context.Context, host string) ([]net.IPAddr, error)
	apply     func(server.ConnectionLimits)
	log       zerolog.Logger
	tasks     *failure.Board
	changed   chan struct{} // size 1: the overrides have changed

	mu        sync.Mutex // held during apply
	cfg       config.Connections
	addresses map[string][]net.IPAddr // by host, from its last successful lookup
}

func (n *node) newConnectionLimits() *connectionLimits {
	return &connectionLimits{
		protected: n.Config.Listeners.InterBroker, lookup: net.DefaultResolver.LookupIPAddr, log: n.RequestLog, tasks: &n.Tasks,
		changed: make(chan struct{}, 1), addresses: make(map[string][]net.IPAddr),
		apply: func(limits server.ConnectionLimits) {
			for _, connections := range n.connections {
				connections.SetLimits(limits)
			}
		},
	}
}

// set applies new limits without waiting. Those of new host names follow once they are resolved.
func (l *connectionLimits) set(cfg config.Connections) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !maps.Equal(cfg.PerIPOverrides, l.cfg.PerIPOverrides) {
		wait.Signal(l.changed)
	}
	l.cfg = cfg
	l.applyLocked()
}

func (l *connectionLimits) applyLocked() {
	limits := server.ConnectionLimits{
		Max: l.cfg.Max, PerIP: l.cfg.PerIP, Rate: l.cfg.Rate, Protected: l.protected,
		PerIPOverrides: make(map[string]int), Listeners: make(map[string]server.ListenerLimits),
	}
	for host := range l.addresses {
		if _, ok := l.cfg.PerIPOverrides[host]; !ok {
			delete(l.addresses, host)
		}
	}
	for host, most := range l.cfg.PerIPOverrides {
		if ip := net.ParseIP(host); ip != nil {
			limits.PerIPOverrides[ip.String()] = most
		}
		for _, address := range l.addresses[host] {
			limits.PerIPOverrides[address.IP.String()] = most
		}
	}
	for name, own := range l.cfg.Listeners {
		limits.Listeners[name] = server.ListenerLimits{Max: own.Max, Rate: own.Rate}
	}
	l.apply(limits)
}

// run resolves the hosts after each change, until ctx ends.
func (l *connectionLimits) run(ctx context.Context) error {
	var retry <-chan time.Time
	for {
		level := zerolog.WarnLevel
		select {
		case <-l.changed:
		case <-retry:
			level = zerolog.DebugLevel
		case <-ctx.Done():
			return nil
		}
		retry = nil
		err := l.resolve(ctx, level)
		l.tasks.Report(resolveTask, err)
		if err != nil {
			retry = time.After(lookupRetry)
		}
	}
}

var resolveTask = failure.Task{
	Work:     "resolve a host of max.connections.per.ip.overrides",
	Step:     "check the name server, or remove the host from the key",
	Patience: time.Minute,
}

// resolve looks up all hosts, and returns one of the errors. Failures are logged at level.
func (l *connectionLimits) resolve(ctx context.Context, level zerolog.Level) (failed error) {
	l.mu.Lock()
	hosts := l.cfg.PerIPOverrides
	l.mu.Unlock()
	for host := range hosts {
		attempt, cancel := context.WithTimeout(ctx, lookupTimeout)
		addresses, err := l.lookup(attempt, host)
		cancel()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			failed = err
			l.log.WithLevel(level).Err(err).Str("host", host).
				Msg("cannot resolve a host in max.connections.per.ip.overrides; its limit applies only to addresses that were found before")
			continue
		}
		l.mu.Lock()
		l.addresses[host] = addresses
		l.applyLocked()
		l.mu.Unlock()
	}
	return failed
}
