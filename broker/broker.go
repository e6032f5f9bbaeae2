package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/wire/incarnationid"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// Broker is one incarnation of a broker. It runs once.
type Broker struct {
	cfg         Config
	log         zerolog.Logger
	baseLog     zerolog.Logger // without the component
	incarnation protocol.UUID
	received    *Applied // the newest image, applied or not
	applied     *Applied
	producerIDs *ProducerIDs
	catchUp     *catchUp
	monitor     *monitor
	heartbeater atomic.Pointer[heartbeater] // nil before the registration
	farewell    atomic.Pointer[farewell]    // nil unless a controlled shutdown needs one
	releasing   atomic.Pointer[string]      // why clients are refused, or nil; see release.go

	mu         sync.Mutex // a leaf
	failedDirs []protocol.UUID

	state   atomic.Int32
	epoch   atomic.Int64
	serving chan struct{} // closed at Running
	done    chan struct{} // closed when Run returns
}

// New returns a broker that does nothing until Run is called.
func New(cfg Config, log zerolog.Logger) *Broker {
	cfg.setDefaults()
	b := &Broker{
		cfg:         cfg,
		log:         log.With().Str("component", "broker").Int32("broker", int32(cfg.NodeID)).Logger(),
		baseLog:     log,
		incarnation: incarnationid.New(cfg.LockID),
		received:    newApplied(nil, nil),
		serving:     make(chan struct{}),
		done:        make(chan struct{}),
	}
	b.epoch.Store(-1)
	b.applied = newApplied(cfg.Replicas, b.progressed)
	b.producerIDs = newProducerIDs(cfg.Requests, cfg.NodeID, b.Epoch, b.log)
	b.catchUp = newCatchUp(cfg.Requests, b.log)
	b.monitor = newMonitor(&b.cfg, b.received.Image, b.log)
	if cfg.Detection.Disconnect != nil {
		b.monitor.polled = b.updateRelease
	}
	return b
}

// State returns the broker's lifecycle state.
func (b *Broker) State() State { return State(b.state.Load()) }

// Epoch returns the broker epoch, or −1 before the registration. It goes into the clean-shutdown
// markers, Fetch and AlterPartition.
func (b *Broker) Epoch() protocol.BrokerEpoch { return protocol.BrokerEpoch(b.epoch.Load()) }

// Serving is closed when the broker can accept clients.
func (b *Broker) Serving() <-chan struct{} { return b.serving }

// Done is closed when Run has returned.
func (b *Broker) Done() <-chan struct{} { return b.done }

// Applied returns the metadata that the broker has applied.
func (b *Broker) Applied() *Applied { return b.applied }

// Image returns the newest image that the replicas have applied.
func (b *Broker) Image() *metadata.Image { return b.applied.Image() }

// DirFailed reports a log directory as offline, so that the controller removes its replicas from
// leadership and from the ISRs. The broker must be registered.
func (b *Broker) DirFailed(dir protocol.UUID) {
	b.mu.Lock()
	b.failedDirs = append(b.failedDirs, dir)
	b.mu.Unlock()
	b.heartbeater.Load().sendNow()
}

// ReportMarker tells the controller, in all further heartbeats, that a remote store has its marker.
// The broker must be registered.
func (b *Broker) ReportMarker(store protocol.UUID) {
	h := b.heartbeater.Load()
	h.markedStore.Store(&store)
	h.sendNow()
}

// offline returns the log directories that have failed.
func (b *Broker) offline() []protocol.UUID {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.failedDirs)
}

func (b *Broker) setState(s State) {
	b.state.Store(int32(s))
	b.log.Info().Int32("state", int32(s)).Stringer("state_name", s).Msg("broker state")
}

// Run starts the broker, serves until ctx ends, and performs a controlled shutdown. It returns the
// error that stopped the broker, or nil after a clean shutdown. A start that ctx interrupts counts
// as clean.
func (b *Broker) Run(ctx context.Context) error {
	defer close(b.done)
	b.setState(Starting)
	defer b.setState(ShuttingDown)
	b.cfg.Subscribe(b.received)

	epoch, err := b.register(ctx)
	if err != nil {
		return ignoreCancellation(ctx, err)
	}
	b.epoch.Store(int64(epoch))
	b.log.Info().Int64("broker_epoch", int64(epoch)).Stringer("incarnation", b.incarnation).Msg("registered")

	// Background tasks outlive ctx, because the controlled shutdown needs them.
	background, stop := context.WithCancelCause(context.WithoutCancel(ctx))
	var group sync.WaitGroup
	defer group.Wait()
	defer stop(nil)
	h := newHeartbeater(&b.cfg, b.log, epoch, b.offset, b.offline)
	h.report, h.backlogs = b.report, b.reportBacklogs
	b.heartbeater.Store(h)
	group.Go(func() { h.run(background) })

	if err := b.start(ctx, background, h, &group, stop); err != nil {
		return ignoreCancellation(ctx, err)
	}
	select {
	case <-ctx.Done():
	case <-background.Done():
		return context.Cause(background)
	}
	b.controlledShutdown(background, h)
	return nil
}

// ignoreCancellation returns nil if err only reports the end of ctx.
func ignoreCancellation(ctx context.Context, err error) error {
	if ctx.Err() != nil && (errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)) {
		return nil
	}
	return err
}

// applyReceived waits until the broker has applied the metadata that has reached this node.
func (b *Broker) applyReceived(ctx context.Context) error {
	return b.applied.WaitApplied(ctx, b.received.Image().Offset())
}

// progressed reports newly applied metadata to the controller, if it waits for that or if the
// cordoned directories have changed.
func (b *Broker) progressed() {
	h := b.heartbeater.Load()
	if h == nil {
		return
	}
	h.progressed()
	if !b.isCordonRecorded(b.Image()) {
		h.sendNow()
	}
}

// offset returns the metadata offset for a heartbeat: the applied one, or the received one until
// the broker applies any.
func (b *Broker) offset() int64 {
	if f := b.farewell.Load(); f != nil {
		return f.offset(b.applied.Image())
	}
	if offset := b.applied.Image().Offset(); offset >= 0 {
		return offset
	}
	return b.received.Image().Offset()
}

// start takes a registered broker to the state Running.
func (b *Broker) start(ctx, background context.Context, h *heartbeater, group *sync.WaitGroup, fail context.CancelCauseFunc) error {
	img, err := b.received.Wait(ctx, b.registeredIn)
	if err != nil {
		return fmt.Errorf("catch up with the metadata: %w", err)
	}
	b.setState(Recovery)
	if b.cfg.Load != nil {
		loading := ctx
		if b.cfg.PreviousEpoch >= 0 {
			// Opening the logs removes their clean-shutdown marker, and only closing them writes a new one.
			// They need no recovery, so the shutdown can wait for them.
			loading = context.WithoutCancel(ctx)
		}
		if err := b.cfg.Load(loading, img); err != nil {
			return fmt.Errorf("load logs: %w", err)
		}
	}
	group.Go(func() { b.producerIDs.run(background) })
	group.Go(func() { b.catchUp.run(background) })
	if d := b.cfg.Detection; d.Dial != nil || d.PollWrites != nil {
		group.Go(func() { b.monitor.run(background, h.sendNow) })
	}
	if !img.Level().HasDirectories() {
		group.Go(func() { b.registerDirs(background) })
	}
	for _, run := range b.cfg.Background {
		group.Go(func() {
			if err := run(background); err != nil && background.Err() == nil {
				fail(err)
			}
		})
	}
	applier := newApplier(b.applied)
	b.cfg.Subscribe(applier)
	group.Go(func() { applier.run(background) })
	if err := b.applied.WaitApplied(ctx, img.Offset()); err != nil {
		return fmt.Errorf("become leader and follower: %w", err)
	}
	h.unfence()
	select {
	case <-h.unfenced:
	case <-ctx.Done():
		return fmt.Errorf("be unfenced: %w", ctx.Err())
	case <-background.Done():
		return context.Cause(background)
	}
	// Clients that connect from now on find this broker in its own Metadata responses.
	if _, err := b.applied.Wait(ctx, b.unfencedIn); err != nil {
		return fmt.Errorf("wait to be unfenced: %w", err)
	}
	b.setState(Running)
	close(b.serving)
	return nil
}

// registeredIn reports whether an image has this registration. The broker epoch is the offset of
// the registration's first record, which after an unclean shutdown is not the RegisterBroker
// record.
func (b *Broker) registeredIn(img *metadata.Image) bool {
	self, ok := img.Broker(b.cfg.NodeID)
	return ok && self.Epoch >= b.Epoch()
}

func (b *Broker) unfencedIn(img *metadata.Image) bool {
	self, ok := img.Broker(b.cfg.NodeID)
	return ok && self.Epoch == b.Epoch() && !self.Fenced
}
