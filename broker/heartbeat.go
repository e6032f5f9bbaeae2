package broker

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/internal/wire/liveness"
	"github.com/klamm/klamm/protocol"
)

// These shorten the time until the next heartbeat.
const (
	// retryBackoff is the delay after a heartbeat without a response. It is also the minimum time
	// between two heartbeats if the connection of the first has closed.
	retryBackoff = 100 * time.Millisecond
	// pendingBackoff is the delay after a request to be unfenced or to shut down that the
	// controller has not granted yet. New metadata ends the delay early.
	pendingBackoff = 50 * time.Millisecond
)

// heartbeater sends the heartbeats of one registration.
type heartbeater struct {
	cfg   *Config
	log   zerolog.Logger
	epoch protocol.BrokerEpoch
	// offset returns the broker's metadata offset.
	offset func() int64
	// offline returns the log directories that have failed.
	offline func() []protocol.UUID
	// report is Broker.report.
	report func() (report *liveness.Report, wantFence bool)
	// backlogs is Broker.reportBacklogs.
	backlogs func() liveness.Backlogs
	// logs is nil until the logs are loaded.
	logs atomic.Pointer[LogReporter]
	// markedStore is the last remote store whose marker the broker has found, or nil.
	markedStore atomic.Pointer[protocol.UUID]
	// fenced and verdict are what the last response said.
	fenced  atomic.Bool
	verdict atomic.Pointer[liveness.Verdict]

	wake     chan struct{} // size 1: a heartbeat is due now
	unfenced chan struct{} // closed at the first response that reports the broker as unfenced
	released chan struct{} // closed when the controller permits the shutdown, or no longer knows the broker

	mu           sync.Mutex
	wantUnfence  bool
	wantShutdown bool
	awaiting     bool // the last response did not grant the requested unfencing or shutdown
	lastResponse time.Time

	// These belong to the goroutine of run.
	failures  int // consecutive heartbeats without a response
	lastError protocol.Error
}

func newHeartbeater(cfg *Config, log zerolog.Logger, epoch protocol.BrokerEpoch, offset func() int64, offline func() []protocol.UUID) *heartbeater {
	h := &heartbeater{
		cfg: cfg, log: log, epoch: epoch, offset: offset, offline: offline, lastResponse: time.Now(),
		wake: make(chan struct{}, 1), unfenced: make(chan struct{}), released: make(chan struct{}),
	}
	h.fenced.Store(true)
	h.verdict.Store(new(liveness.Verdict))
	return h
}

// unfence makes further heartbeats request unfencing.
func (h *heartbeater) unfence() {
	h.mu.Lock()
	h.wantUnfence = true
	h.mu.Unlock()
	h.sendNow()
}

// shutdown makes further heartbeats request a controlled shutdown.
func (h *heartbeater) shutdown() {
	h.mu.Lock()
	h.wantShutdown = true
	h.mu.Unlock()
	h.sendNow()
}

func (h *heartbeater) sendNow() {
	wait.Signal(h.wake)
}

// progressed is called when the broker has applied more metadata. The controller waits for that
// before it unfences a broker or permits its shutdown.
func (h *heartbeater) progressed() {
	h.mu.Lock()
	awaiting := h.awaiting
	h.mu.Unlock()
	if awaiting || h.logReportDue() {
		h.sendNow()
	}
}

// silence returns the time since a controller last responded.
func (h *heartbeater) silence() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return time.Since(h.lastResponse)
}

// run sends heartbeats until ctx ends. The registration counts as the first.
func (h *heartbeater) run(ctx context.Context) {
	timer := time.NewTimer(h.cfg.HeartbeatInterval)
	defer timer.Stop()
	moved, ended := closedAt(h.cfg.Moved), closedAt(h.cfg.Ended)
	var last time.Time
	for {
		select {
		case <-timer.C:
		case <-h.wake:
		case <-moved:
		case <-ended:
			if early := retryBackoff - time.Since(last); early > 0 {
				ended = nil
				timer.Reset(early)
				continue
			}
		case <-ctx.Done():
			return
		}
		select {
		case <-h.wake: // this heartbeat also serves that request
		default:
		}
		last = time.Now()
		moved = closedAt(h.cfg.Moved) // before the heartbeat, which may still reach the previous controller
		next := h.send(ctx)
		if ctx.Err() != nil {
			return
		}
		ended = closedAt(h.cfg.Ended)
		timer.Reset(next)
	}
}

// closedAt returns the channel of an optional event.
func closedAt(event func() <-chan struct{}) <-chan struct{} {
	if event == nil {
		return nil
	}
	return event()
}

// send sends one heartbeat and returns the time until the next.
func (h *heartbeater) send(ctx context.Context) time.Duration {
	h.mu.Lock()
	unfence, shutdown := h.wantUnfence, h.wantShutdown
	h.awaiting = false
	h.mu.Unlock()
	req, interval := kmsg.NewPtrBrokerHeartbeatRequest(), h.cfg.HeartbeatInterval
	backlogs := h.backlogs()
	backlogs.Tag(&req.UnknownTags)
	if report, wantFence := h.report(); report != nil {
		report.Tag(&req.UnknownTags)
		// Fencing would elect a replica that lacks acknowledged records, although the hanging write may still return.
		wantFence = wantFence && !backlogs.NeedsLeader()
		unfence, interval = unfence && !wantFence, min(interval, liveness.HeartbeatInterval)
	}
	req.Version = req.MaxVersion()
	req.BrokerID, req.BrokerEpoch = int32(h.cfg.NodeID), int64(h.epoch)
	req.CurrentMetadataOffset = h.offset()
	req.WantFence, req.WantShutdown = !unfence, shutdown
	for _, dir := range h.offline() {
		req.OfflineLogDirs = append(req.OfflineLogDirs, dir)
	}
	req.CordonedLogDirs = h.cordoned(unfence)
	if id := h.markedStore.Load(); id != nil {
		wire.RemoteMarker.Set(&req.UnknownTags, id[:])
	}
	onResponse, logsPending := h.addLogReport(req)
	if logsPending {
		interval = min(interval, liveness.HeartbeatInterval)
	}

	attempt, cancel := context.WithTimeout(ctx, h.timeout())
	resp, err := h.cfg.Controller.Do(attempt, req)
	cancel()
	r, ok := resp.(*kmsg.BrokerHeartbeatResponse)
	if err != nil || !ok {
		if ctx.Err() == nil && h.failures == 0 {
			h.log.Warn().Err(err).Msg("no response to a heartbeat; retrying")
		}
		h.failures++
		return retryBackoff
	}
	if h.failures > 0 {
		h.log.Info().Int("failures", h.failures).Msg("the controller responds to heartbeats again")
	}
	h.failures = 0
	code := protocol.Error(r.ErrorCode)
	granted := r.ShouldShutdown || (!shutdown && (!r.IsFenced || !unfence))
	h.mu.Lock()
	h.lastResponse = time.Now()
	h.awaiting = code == protocol.None && !granted
	h.mu.Unlock()
	if code != protocol.None {
		return h.refused(code, shutdown)
	}
	h.lastError = protocol.None
	onResponse(r)
	h.verdict.Store(new(liveness.VerdictOf(&r.UnknownTags)))
	h.noteFenced(r.IsFenced, shutdown)
	if shutdown && granted {
		closeOnce(h.released)
	}
	if h.logReportDue() {
		return 0
	}
	if !granted {
		if h.offset() > req.CurrentMetadataOffset {
			return 0 // the broker has meanwhile applied what the controller waits for
		}
		return min(pendingBackoff, interval)
	}
	return interval
}

// timeout bounds one heartbeat. A proxy or NAT can drop a connection without a reset,
// so the first two attempts leave time within the session for a retry on a new
// connection. Later ones wait longer, in case the controller is only slow.
func (h *heartbeater) timeout() time.Duration {
	if h.failures < 2 {
		return h.cfg.SessionTimeout / 4
	}
	return h.cfg.SessionTimeout / 2
}

// cordoned returns the ids of the cordoned log directories. It returns nil, which leaves
// the registration unchanged, until the broker has caught up with the dynamic configs.
func (h *heartbeater) cordoned(caughtUp bool) [][16]byte {
	ids := [][16]byte{}
	if h.cfg.Cordoned == nil {
		return ids
	}
	if !caughtUp {
		return nil
	}
	for _, id := range h.cfg.Cordoned() {
		ids = append(ids, id)
	}
	return ids
}

// refused handles the error code of a heartbeat response, for example when the controller does not
// know this registration. It returns the time until the next heartbeat. The broker keeps running,
// because its own metadata image shows that it leads no partition. The operator who unregistered
// the broker or reused its ID decides what happens next.
func (h *heartbeater) refused(code protocol.Error, shutdown bool) time.Duration {
	if h.lastError != code {
		h.lastError = code
		level := zerolog.ErrorLevel
		if code == protocol.ErrRequestTimedOut || code == protocol.ErrNotController {
			level = zerolog.WarnLevel
		}
		h.log.WithLevel(level).Err(code).Int64("broker_epoch", int64(h.epoch)).Msg("heartbeat refused")
	}
	if shutdown && (code == protocol.ErrStaleBrokerEpoch || code == protocol.ErrBrokerIDNotRegistered) {
		closeOnce(h.released) // there is nothing left to hand over
	}
	return h.cfg.HeartbeatInterval
}

func (h *heartbeater) noteFenced(fenced, shutdown bool) {
	if fenced == h.fenced.Swap(fenced) {
		return
	}
	if fenced && shutdown {
		return // the end of a controlled shutdown
	}
	if fenced {
		h.log.Warn().Msg("fenced by the controller")
		return
	}
	h.log.Info().Msg("unfenced by the controller")
	closeOnce(h.unfenced)
}

// closeOnce closes a channel that one goroutine closes, at most once.
func closeOnce(ch chan struct{}) {
	if !wait.IsClosed(ch) {
		close(ch)
	}
}
