package controller

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/controller/decide"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/wire/liveness"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/probe"
	"github.com/klamm/klamm/raftlog"
)

// Log is the replicated log as the controller uses it: a raftlog.Log.
type Log interface {
	Propose(ctx context.Context, epoch protocol.ControllerEpoch, data []byte) (offset int64, err error)
	Leadership() (raftlog.Leadership, <-chan struct{})
	Status() raftlog.Status
}

// Images provides the latest replayed image: a *replay.Replayer.
type Images interface {
	Image() *metadata.Image
}

// Config configures a Controller.
type Config struct {
	// Env holds the inputs of decisions. NewID and Rand may be nil.
	Env decide.Env
	// SessionTimeout is how long a broker may be silent before it is fenced
	// (broker.session.timeout.ms). A shorter one detects a failed host sooner, and a longer one
	// tolerates longer pauses. Zero means Kafka's 9 s.
	SessionTimeout time.Duration
	// MaxIdle is how long the log may be idle before a NoOpRecord is written, which lets followers
	// distinguish an idle log from a lost connection (metadata.max.idle.interval.ms, 500 ms in
	// Kafka). Each record costs an fsync. Zero disables it.
	MaxIdle time.Duration
	// Bootstrap holds the records from the directory's 0-0 checkpoint. They are written if the log
	// has no features yet.
	Bootstrap []record.Record
	// RebalanceInterval is how often preferred leaders are elected. Zero disables it.
	RebalanceInterval time.Duration
	// UncleanInterval is how often unclean elections are attempted for offline partitions whose
	// topics allow them. Zero disables it.
	UncleanInterval time.Duration
	// SlowEventThreshold is how long a decision may take before it is logged
	// (controller.performance.always.log.threshold.ms). Zero disables it.
	SlowEventThreshold time.Duration
	// Probe dials brokers to detect crashes (evidence.go). If it is nil, only the session timeout
	// detects them.
	Probe probe.Dial
	// EarlyFencing acts on the brokers' reports of silent peers and hanging disks
	// (silence.go), instead of waiting for the session timeout.
	EarlyFencing bool
	// InterBroker is the name of the inter-broker listener, which Probe dials.
	InterBroker string
	// Registration, if set, is this controller's registration, which it writes when it becomes
	// active. Other controllers send theirs as requests.
	Registration *kmsg.ControllerRegistrationRequest
	// Voters is needed to change the voters. If it is nil, the quorum stays static.
	Voters *Voters
	// Recovered is set if the metadata log was recovered and may lack committed records. It is
	// called once this controller or another one has committed what that requires.
	Recovered func() error
}

// maxQueued bounds the ops that wait for a decision, each of which holds its decoded request. With
// this many the controller is far behind or under attack, and clients should retry later.
// maxQueuedBytes bounds the wire size of their requests. A larger request is accepted if the queue
// is empty.
const (
	maxQueued      = 10_000
	maxQueuedBytes = 64 << 20
)

// Controller decides metadata changes while it is the active controller, and otherwise refuses
// them.
type Controller struct {
	cfg    Config
	log    Log
	images Images
	logger zerolog.Logger

	detector *detector // nil without a Probe

	fencedBy  struct{ evidence, silence, timeout atomic.Int64 }
	elections elections

	recovery recovery

	wake chan struct{} // size 1: the queue may have new ops

	// Owned by Run: the last epoch in which this controller was active, and the previous leader.
	lastEpoch   protocol.ControllerEpoch
	predecessor protocol.NodeID
	evictions   evictions // also owned by Run
	// backlogs has what each broker's last heartbeat said about its followers. Run owns it too.
	backlogs map[protocol.NodeID]liveness.Backlogs

	mu     sync.Mutex // guards the fields below; no other lock is taken under it
	queue  []*op      // in the order of arrival
	bytes  int        // wire size of the queued requests
	active bool       // the queue accepts ops
}

// New returns an inactive controller. It does nothing before Run.
func New(cfg Config, log Log, images Images, logger zerolog.Logger) *Controller {
	cfg.Env.Voters = func() (ids []protocol.NodeID) {
		for _, v := range log.Status().Voters {
			ids = append(ids, v.ID)
		}
		// The log lists a new voter before Raft promotes it.
		if cfg.Voters != nil {
			ids = append(ids, cfg.Voters.recorded()...)
		}
		slices.Sort(ids)
		return slices.Compact(ids)
	}
	if cfg.SessionTimeout == 0 {
		cfg.SessionTimeout = 9 * time.Second
	}
	if cfg.Env.NewID == nil {
		cfg.Env.NewID = protocol.NewUUID
	}
	if cfg.Env.Rand == nil {
		cfg.Env.Rand = rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64()))
	}
	cfg.Env.NowMs = func() int64 { return time.Now().UnixMilli() }
	cfg.Env.Logs = new(decide.LogReports)
	c := &Controller{
		cfg: cfg, log: log, images: images,
		logger:      logger.With().Str("component", "controller").Logger(),
		wake:        make(chan struct{}, 1),
		predecessor: protocol.NoNode,
	}
	c.cfg.Env.Backlogs = func(id protocol.NodeID) liveness.Backlogs { return c.backlogs[id] }
	c.cfg.Env.Evictions = func() liveness.Evictions { return c.evictions.current }
	if cfg.Recovered != nil {
		c.recovery.nextProducerID = images.Image().NextProducerID()
	}
	if cfg.Probe != nil {
		c.detector = newDetector(&c.cfg, images, c.fenceGone, c.logger)
	}
	return c
}

// Publish implements replay.Subscriber.
func (c *Controller) Publish(delta *metadata.Delta, img *metadata.Image) {
	c.elections.publish(delta)
	c.followRecovery(img)
	if c.detector != nil {
		c.detector.publish(delta)
	}
}

// FencedByEvidence returns the number of brokers that this controller has fenced because their
// process was gone.
func (c *Controller) FencedByEvidence() int64 { return c.fencedBy.evidence.Load() }

// FencedBySilence returns the number of brokers fenced because several nodes found them silent.
func (c *Controller) FencedBySilence() int64 { return c.fencedBy.silence.Load() }

// FencedByTimeout returns the number of brokers fenced because their session expired.
func (c *Controller) FencedByTimeout() int64 { return c.fencedBy.timeout.Load() }

// Disconnected reports that a connection that carried a broker's heartbeats has closed.
func (c *Controller) Disconnected(id protocol.NodeID, epoch protocol.BrokerEpoch) {
	if c.detector != nil {
		c.detector.suspect(suspicion{incarnation: incarnation{id, epoch}, since: time.Now(), disconnected: true})
	}
}

// Run makes this the active controller whenever this node leads the log, until ctx is done. It
// returns after all goroutines that it started.
func (c *Controller) Run(ctx context.Context) error {
	if c.detector != nil {
		var detecting sync.WaitGroup
		defer detecting.Wait()
		detecting.Go(func() { c.detector.run(ctx) })
	}
	for ctx.Err() == nil {
		leadership, changed := c.log.Leadership()
		if !leadership.Leading {
			if leadership.Leader != protocol.NoNode {
				c.predecessor = leadership.Leader
			}
			select {
			case <-changed:
			case <-ctx.Done():
			}
			continue
		}
		err := c.lead(ctx, leadership, changed)
		if ctx.Err() != nil {
			break
		}
		// An election is an ordinary event, and the log reports any fault that has caused it.
		level := zerolog.InfoLevel
		now, _ := c.log.Leadership()
		stillLeads := now.Leading && now.Epoch == leadership.Epoch
		// The log refuses batches as soon as it begins to hand over, while this node still leads.
		if stillLeads && !errors.Is(err, protocol.ErrNotController) {
			level = zerolog.WarnLevel
		}
		c.logger.WithLevel(level).Err(err).Int32("controller_epoch", int32(leadership.Epoch)).Msg("no longer the active controller")
		if stillLeads {
			// Back off, to avoid a busy loop on a log that fails every batch.
			wait.Sleep(ctx, 100*time.Millisecond)
		}
	}
	return nil
}

// lead runs the active controller's loop. The error says why the controller resigned.
func (c *Controller) lead(ctx context.Context, leadership raftlog.Leadership, changed <-chan struct{}) error {
	a, err := newActiveState(ctx, c, leadership)
	if err != nil {
		return err
	}
	c.logger.Info().Int32("controller_epoch", int32(leadership.Epoch)).Int64("offset", a.base.Offset()).Msg("became the active controller")
	c.cfg.Env.Logs.Reset()
	c.evictions = evictions{}
	c.backlogs = make(map[protocol.NodeID]liveness.Backlogs)
	c.open(a.activation())
	if c.detector != nil {
		c.detector.suspectAll(a.base, c.predecessor, leadership.Gone, a.began)
	}
	defer func() {
		c.close()
		a.end()
	}()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		a.advance()
		timer.Reset(time.Until(a.nextDue()))
		select {
		case <-c.wake:
		case result := <-a.results:
			if err := a.settle(result); err != nil {
				return err
			}
		case <-timer.C:
			c.submitOwn(a.due(time.Now()))
		case <-changed:
			var now raftlog.Leadership
			now, changed = c.log.Leadership()
			if !now.Leading || now.Epoch != leadership.Epoch {
				return errors.New("another epoch began")
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// open starts accepting ops, behind the controller's own first ops.
func (c *Controller) open(first []*op) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.active, c.queue, c.bytes = true, first, 0
}

// close fails the queued ops, and stops accepting new ones.
func (c *Controller) close() {
	c.mu.Lock()
	waiting := c.queue
	c.active, c.queue = false, nil
	c.mu.Unlock()
	for _, op := range waiting {
		op.finish(c.notActive())
	}
}

// notActive returns the error of an inactive controller, with Kafka's message.
func (c *Controller) notActive() error {
	if leadership, _ := c.log.Leadership(); leadership.Leader != protocol.NoNode {
		return protocol.Errorf(protocol.ErrNotController, "The active controller appears to be node %d.", leadership.Leader)
	}
	return protocol.Errorf(protocol.ErrNotController, "No controller appears to be active.")
}

// submit queues an op, or fails it at once if the controller is inactive or the queue is full.
func (c *Controller) submit(o *op) {
	c.mu.Lock()
	switch {
	case !c.active:
		c.mu.Unlock()
		o.finish(c.notActive())
		return
	case len(c.queue) >= maxQueued || (len(c.queue) > 0 && c.bytes+o.bytes > maxQueuedBytes):
		c.mu.Unlock()
		o.finish(protocol.ErrRequestTimedOut)
		return
	}
	c.queue = append(c.queue, o)
	c.bytes += o.bytes
	c.mu.Unlock()
	wait.Signal(c.wake)
}

// submitOwn queues the controller's own ops. The loop calls it, so it does not need to wake the
// loop.
func (c *Controller) submitOwn(ops []*op) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.queue = append(c.queue, ops...)
	for _, o := range ops {
		c.bytes += o.bytes
	}
}

// requeue queues an op that has more records to decide, behind the waiting ops.
func (c *Controller) requeue(o *op) { c.submitOwn([]*op{o}) }

// next takes the first op from the queue.
func (c *Controller) next() *op {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.queue) == 0 {
		return nil
	}
	o := c.queue[0]
	c.queue[0] = nil
	c.queue = c.queue[1:]
	c.bytes -= o.bytes
	return o
}

// queuedHeartbeat returns the arrival time of the last queued heartbeat of a broker incarnation, or
// the zero time.
func (c *Controller) queuedHeartbeat(of incarnation) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, o := range slices.Backward(c.queue) {
		if o.heartbeatOf == of {
			return o.received
		}
	}
	return time.Time{}
}
