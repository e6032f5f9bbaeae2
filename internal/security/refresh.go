package security

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/security/sasl"
	"github.com/klamm/klamm/metadata"
)

// refreshInterval is how often the files are read, and a failed change is tried again.
const refreshInterval = time.Second

// Publish implements replay.Subscriber.
func (s *Security) Publish(delta *metadata.Delta, _ *metadata.Image) {
	for changed := range delta.ChangedConfigs() {
		if changed == s.resource() {
			wait.Signal(s.wake)
		}
	}
}

// Run follows the dynamic configs and the stores' files, and runs the background work of
// the SASL mechanisms, until ctx ends. It returns nil.
func (s *Security) Run(ctx context.Context) error {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	running := make(map[*sasl.Server]context.CancelFunc)
	for {
		s.refresh()
		running = s.runMechanisms(ctx, running, &tasks)
		select {
		case <-s.wake:
		case <-time.After(wait.UntilTick(refreshInterval)):
		case <-ctx.Done():
			return nil
		}
	}
}

// runMechanisms starts the SASL servers that are new and stops those that were replaced.
func (s *Security) runMechanisms(ctx context.Context, before map[*sasl.Server]context.CancelFunc, tasks *sync.WaitGroup) map[*sasl.Server]context.CancelFunc {
	after := make(map[*sasl.Server]context.CancelFunc)
	for _, e := range s.all() {
		a := e.sasl.Load()
		if a == nil || a.server == nil {
			continue
		}
		if after[a.server] = before[a.server]; after[a.server] == nil {
			ctx, cancel := context.WithCancel(ctx)
			after[a.server] = cancel
			tasks.Go(func() { _ = a.server.Run(ctx) }) // it returns nil
		}
		delete(before, a.server)
	}
	for _, cancel := range before {
		cancel()
	}
	return after
}

// refresh brings every endpoint up to date, and logs each problem once.
func (s *Security) refresh() {
	s.applying.Lock()
	defer s.applying.Unlock()
	defer s.logFindingsLocked()
	dynamic := s.dynamic()
	for _, e := range s.all() {
		log := &s.cfg.Log
		changed, err := s.applyLocked(e, s.dynamicForLocked(e, dynamic))
		if changed {
			log.Info().Str("listener", e.listener.Name).Msg("applied new security settings")
		}
		if t := e.tls.Load(); t != nil {
			reloaded, reloadErr := t.reload()
			e.reloadErr.Store(&reloadErr)
			err = errors.Join(err, reloadErr)
			expiry, _ := t.expiry()
			if reloaded {
				log.Info().Str("listener", e.listener.Name).Time("expires", expiry).Msg("reloaded the TLS stores")
			}
			if !expiry.IsZero() && time.Now().After(expiry) && !expiry.Equal(e.expired) {
				e.expired = expiry
				log.Error().Str("listener", e.listener.Name).Time("expires", expiry).Msg("the certificate has expired; replace the key store")
			}
		}
		problem := ""
		if err != nil {
			problem = err.Error()
		}
		if problem != "" && problem != e.problem {
			log.Error().Err(err).Str("listener", e.listener.Name).Msg("cannot load new security settings; the old ones stay in use")
		}
		e.problem = problem
	}
}
