package role

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// listenerRetryInterval is the pause before a listener that did not open is tried again.
const listenerRetryInterval = time.Second

// listenerSet opens and closes a broker's listeners as the config listeners says. Its state belongs
// to the goroutine of openListeners, and then to that of run.
type listenerSet struct {
	*role
	apis    []server.API
	stage   *host.Stage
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
func (s *services) openListeners(ctx context.Context, stage *host.Stage) error {
	b := &listenerSet{role: s.role, apis: s.apis(), stage: stage, changed: make(chan struct{}, 1), open: make(map[config.Listener]*openListener)}
	wanted, invalid := b.wanted() // run logs the error
	for _, l := range s.Config.Listeners.Broker {
		if invalid == nil && !slices.Contains(wanted, l) {
			s.Security.Forget(l.Name)
		} else if err := b.start(ctx, l); err != nil {
			return err
		}
	}
	stage.Run("listeners", b.run)
	return nil
}

// Publish implements replay.Subscriber.
func (b *listenerSet) Publish(delta *metadata.Delta, _ *metadata.Image) {
	if b.configs.changedIn(delta) {
		wait.Signal(b.changed)
	}
}

func (b *listenerSet) wanted() ([]config.Listener, error) {
	return b.configs.brokerListeners(b.Metadata.Replayer.Image())
}

var listenersTask = failure.Task{
	Work: "apply the dynamic config listeners",
	Step: "free the address, or correct the config",
	// The configs that a listener needs may arrive just after it.
	Patience: 10 * time.Second,
}

func (b *listenerSet) run(ctx context.Context) error {
	b.Metadata.Replayer.Subscribe(b)
	for {
		var retry <-chan time.Time
		problem := ""
		err := b.update(ctx)
		b.Tasks.Report(listenersTask, err)
		if err != nil && ctx.Err() == nil {
			retry = time.After(listenerRetryInterval)
			if problem = err.Error(); problem != b.problem {
				b.Log.Error().Err(err).Msg("cannot apply the dynamic config listeners; retrying")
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
func (b *listenerSet) update(ctx context.Context) error {
	wanted, err := b.wanted()
	if err != nil {
		return err
	}
	for l, open := range b.open {
		if !slices.Contains(wanted, l) {
			open.stop()
			<-open.done
			delete(b.open, l)
			b.Security.Forget(l.Name)
			b.Log.Info().Str("listener", l.Name).Msg("removed a listener")
		}
	}
	var errs []error
	for _, l := range wanted {
		if b.open[l] != nil {
			continue
		}
		if err := b.start(ctx, l); err != nil {
			b.Security.Forget(l.Name)
			errs = append(errs, err)
			continue
		}
		b.Log.Info().Str("listener", l.Name).Str("address", l.Address()).Str("protocol", l.Protocol).Msg("added a listener")
	}
	return errors.Join(errs...)
}

func (b *listenerSet) start(ctx context.Context, l config.Listener) error {
	cfg := b.Listeners.ServerConfig(l, protocol.BrokerListener)
	var err error
	if cfg.Security, err = b.Security.BrokerListener(l); err != nil {
		return fmt.Errorf("apply the dynamic configs of broker %d: %w", b.Config.Node.ID, err)
	}
	cfg.OnAccept = b.sockets.add
	srv, err := server.New(cfg, b.apis, b.RequestLog)
	if err != nil {
		return fmt.Errorf("listener %s: %w", l, err)
	}
	ln, err := b.Listeners.Listen(ctx, l)
	if err != nil {
		return err
	}
	serving, stop := context.WithCancel(b.stage.Context())
	open := &openListener{stop: stop, done: make(chan struct{})}
	b.open[l] = open
	b.stage.Go(func(context.Context) error {
		defer close(open.done)
		defer stop()
		if err := srv.Serve(serving, ln); err != nil {
			return fmt.Errorf("listener %s: %w", l.Name, err)
		}
		return nil
	})
	return nil
}
