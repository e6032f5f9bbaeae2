package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/klamm/klamm/config"
	cluster "github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// listenerRetryInterval is the pause before a listener that did not open is tried again.
const listenerRetryInterval = time.Second

// brokerListeners opens and closes a broker's listeners as the config listeners says. Its
// state belongs to the goroutine of start, and then to that of run.
type brokerListeners struct {
	h       *brokerHalf
	apis    []server.API
	clients *stage
	changed chan struct{} // size 1: the broker's configs have changed
	open    map[config.Listener]*openListener
	problem string // the last error that was logged
}

// openListener is a listener whose server runs until stop is called.
type openListener struct {
	stop context.CancelFunc
	done chan struct{}
}

// openListeners opens the listeners in the stage. One of the static configuration that
// cannot open fails the start. One that was added at run time is tried again later.
func (h *brokerHalf) openListeners(ctx context.Context, clients *stage, apis []server.API) error {
	b := &brokerListeners{h: h, apis: apis, clients: clients, changed: make(chan struct{}, 1), open: make(map[config.Listener]*openListener)}
	wanted, invalid := b.wanted() // run logs the error
	for _, l := range h.n.cfg.Listeners.Broker {
		if invalid == nil && !slices.Contains(wanted, l) {
			h.n.security.Forget(l.Name)
		} else if err := b.start(ctx, l); err != nil {
			return err
		}
	}
	clients.run("listeners", b.run)
	return nil
}

// Publish implements replay.Subscriber.
func (b *brokerListeners) Publish(delta *cluster.Delta, _ *cluster.Image) {
	if b.h.configs.concern(delta) {
		select {
		case b.changed <- struct{}{}:
		default:
		}
	}
}

func (b *brokerListeners) wanted() ([]config.Listener, error) {
	return b.h.configs.brokerListeners(b.h.meta.replayer.Image())
}

func (b *brokerListeners) run(ctx context.Context) error {
	b.h.meta.replayer.Subscribe(b)
	for {
		var retry <-chan time.Time
		problem := ""
		if err := b.update(ctx); err != nil && ctx.Err() == nil {
			retry = time.After(listenerRetryInterval)
			if problem = err.Error(); problem != b.problem {
				b.h.n.log.Error().Err(err).Msg("cannot apply the dynamic config listeners; retrying")
			}
		}
		b.problem = problem
		select {
		case <-b.changed:
		case <-retry:
		case <-ctx.Done():
			return nil
		}
	}
}

// update closes first, because a new listener may take the port of an old one.
func (b *brokerListeners) update(ctx context.Context) error {
	wanted, err := b.wanted()
	if err != nil {
		return err
	}
	for l, open := range b.open {
		if !slices.Contains(wanted, l) {
			open.stop()
			<-open.done
			delete(b.open, l)
			b.h.n.security.Forget(l.Name)
			b.h.n.log.Info().Str("listener", l.Name).Msg("removed a listener")
		}
	}
	var errs []error
	for _, l := range wanted {
		if b.open[l] != nil {
			continue
		}
		if err := b.start(ctx, l); err != nil {
			b.h.n.security.Forget(l.Name)
			errs = append(errs, err)
			continue
		}
		b.h.n.log.Info().Str("listener", l.Name).Str("address", l.Address()).Str("protocol", l.Protocol).Msg("added a listener")
	}
	return errors.Join(errs...)
}

func (b *brokerListeners) start(ctx context.Context, l config.Listener) error {
	n := b.h.n
	cfg := n.serverConfig(l, protocol.BrokerListener)
	var err error
	if cfg.Security, err = n.security.BrokerListener(l); err != nil {
		return fmt.Errorf("apply the dynamic configs of broker %d: %w", n.cfg.Node.ID, err)
	}
	srv, err := server.New(cfg, b.apis, n.asked)
	if err != nil {
		return fmt.Errorf("listener %s: %w", l, err)
	}
	ln, err := n.listen(ctx, l)
	if err != nil {
		return err
	}
	serving, stop := context.WithCancel(b.clients.ctx)
	open := &openListener{stop: stop, done: make(chan struct{})}
	b.open[l] = open
	b.clients.group.Go(func() {
		defer close(open.done)
		defer stop()
		if err := srv.Serve(serving, ln); err != nil {
			b.clients.fail(fmt.Errorf("listener %s: %w", l.Name, err))
		}
	})
	return nil
}
