package balancer

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

const (
	// requestTimeout bounds a request to the controller.
	requestTimeout = 10 * time.Second
	// busyShare is the share of the interval, as its denominator, between two passes while moves are in progress.
	busyShare = 10
)

// Config holds what a Service needs of its broker.
type Config struct {
	Node       protocol.NodeID
	Controller peer.Controller
	Dial       peer.Dial
	// Suspects returns this broker's.
	Suspects func() balancerstate.Suspects
	// Store gets the log directories that the planner has chosen.
	Store *storage.Store
	// Now is the wall clock, for the end of a pause.
	Now func() time.Time
}

// Service is one broker's part of the balancer.
type Service struct {
	cfg   Config
	log   zerolog.Logger
	clock wait.Clock
	wake  chan struct{} // size 1: one pass covers all changes and questions
	// These belong to Run's goroutine. refusedSince is when the steps began to fail, or zero.
	planner      planner
	refusedSince time.Time

	mu      sync.Mutex
	img     *metadata.Image // nil before the first Apply
	history history
	// asked is closed after the next pass. It is nil unless a client waits for that.
	asked chan struct{}
	// report is that of the last pass, or nil if this broker does not plan.
	report *balancerstate.Report
	// sending is the report of the pass that waits for the controller's response, or nil.
	sending *balancerstate.Report
	// started counts the moves that this broker has started.
	started map[balancerstate.Reason]Totals
}

// New returns a service that does nothing before Run.
func New(cfg Config, log zerolog.Logger) *Service {
	return &Service{
		cfg: cfg, log: log.With().Str("component", "balancer").Logger(), wake: make(chan struct{}, 1),
		started: make(map[balancerstate.Reason]Totals),
	}
}

// Apply takes a change of the metadata.
func (s *Service) Apply(delta *metadata.Delta, img *metadata.Image) {
	s.mu.Lock()
	defer s.mu.Unlock()
	mayChangeSettings := s.img == nil
	s.img = img
	s.history.apply(delta, img, s.clock.Now())
	for res := range delta.ChangedConfigs() {
		mayChangeSettings = mayChangeSettings || res == metadata.Resource{Type: metadata.ResourceBroker}
	}
	if mayChangeSettings {
		wait.Signal(s.wake)
	}
}

// Run plans while this broker is the planner, until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() { s.clock.Run(ctx) })
	if !wait.Receive(ctx, s.wake) {
		return nil
	}
	for {
		pause, least := s.runPass(ctx)
		if !wait.Sleep(ctx, least) {
			return nil
		}
		wait.ReceiveWithin(ctx, s.wake, pause-least)
	}
}

// runPass returns the time until the next pass, and the least such time, which bounds what clients can make the planner do.
func (s *Service) runPass(ctx context.Context) (pause, least time.Duration) {
	s.mu.Lock()
	v, asked := view{img: s.img, history: s.history.clone(), now: s.clock.Now(), nowMs: s.cfg.Now().UnixMilli()}, s.asked
	s.asked = nil
	s.mu.Unlock()
	v.isAsked = asked != nil
	if v.isAsked {
		defer close(asked)
	}
	if v.img == nil {
		return time.Second, 0
	}
	v.settings = balancerstate.SettingsOf(v.img)
	var failures map[protocol.NodeID]error
	v.survey = func(withSizes bool) *survey {
		taken := takeSurvey(ctx, s.cfg.Dial, v.img, withSizes, failures)
		failures = taken.failures
		return taken
	}
	isIdle := v.settings.Mode == balancerstate.Off && !v.isAsked && len(balancerstate.Entries(v.img)) == 0
	if isIdle || clusterstate.FirstUnfenced(v.img) != s.cfg.Node {
		s.planner, s.refusedSince = planner{}, time.Time{}
		s.publish(nil)
		return v.settings.Interval, 0
	}
	began := time.Now()
	p := s.planner.decide(v)
	pause, least = v.settings.Interval, min(time.Since(began), v.settings.Interval/busyShare)
	s.sendAll(ctx, p)
	s.publish(&p.report)
	if p.isBusy {
		pause /= busyShare
	}
	return pause, least
}

func (s *Service) publish(report *balancerstate.Report) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.report, s.sending = report, nil
}

// noteSending keeps a copy of the report for the clients that cannot wait for the controller.
func (s *Service) noteSending(report balancerstate.Report) {
	report.Work = slices.Clone(report.Work)
	report.Notes = append(slices.Clone(report.Notes), "The controller has not responded to the next steps; see klamm cluster quorum status.")
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sending = &report
}

// sendAll sends the steps of a pass. If that has failed for a whole interval, it adds that to the report.
func (s *Service) sendAll(ctx context.Context, p *pass) {
	if len(p.steps) > 0 {
		s.noteSending(p.report)
	}
	s.announce(ctx, p.copies)
	var err error
	for steps := range slices.Chunk(p.steps, balancerstate.MaxMoves) {
		err = cmp.Or(s.send(ctx, steps), err)
	}
	switch {
	case err == nil || ctx.Err() != nil:
		s.refusedSince = time.Time{}
	case s.refusedSince.IsZero():
		s.refusedSince = p.now
	case p.now.Sub(s.refusedSince) >= p.settings.Interval:
		s.log.Warn().Err(err).Msg("the controller does not take the balancer's steps; retrying")
		// The error may name a topic.
		why := fmt.Sprintf("the controller does not take its steps; see the log of broker %d", s.cfg.Node)
		p.addWork(balancerstate.Work{Reason: p.steps[0].Reason, State: balancerstate.Blocked, Why: why})
	}
}

// send asks the controller for some steps, and returns the first error. An outdated step is no error: the next pass decides it again.
func (s *Service) send(ctx context.Context, steps []step) error {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis = int32(requestTimeout.Milliseconds())
	for _, st := range steps {
		p := kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: st.Partition, Replicas: append([]int32{}, protocol.Int32s(st.order)...)}
		// A controller that skipped the field would refuse the empty list, where null would cancel a reassignment.
		wire.Balancer.Set(&p.UnknownTags, balancerstate.Encode(st.Step))
		req.Topics = append(req.Topics, kmsg.AlterPartitionAssignmentsRequestTopic{Topic: st.Topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{p}})
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	response, err := s.cfg.Controller.Do(ctx, req)
	if err != nil {
		return err
	}
	resp := response.(*kmsg.AlterPartitionAssignmentsResponse)
	if err := peer.ErrorOf(resp.ErrorCode, resp.ErrorMessage); err != nil {
		return err
	}
	if len(resp.Topics) != len(steps) {
		return fmt.Errorf("the response has %d results for %d steps", len(resp.Topics), len(steps))
	}
	for i, t := range resp.Topics {
		for _, result := range t.Partitions {
			switch protocol.Error(result.ErrorCode) {
			case protocol.None:
				s.noteDone(steps[i])
			case protocol.ErrInvalidUpdateVersion:
			default:
				err = cmp.Or(err, peer.ErrorOf(result.ErrorCode, result.ErrorMessage))
			}
		}
	}
	return err
}

func (s *Service) noteDone(st step) {
	if st.Action != balancerstate.Replace && st.Action != balancerstate.Cancel {
		return
	}
	s.log.Info().Str("topic", st.Topic).Int32("partition", st.Partition).Str("action", string(st.Action)).Str("cause", st.Cause).Msg("the balancer has changed an assignment")
	if st.isStart {
		s.mu.Lock()
		defer s.mu.Unlock()
		totals := s.started[st.Reason]
		s.started[st.Reason] = Totals{Moves: totals.Moves + 1, Bytes: totals.Bytes + st.bytes}
	}
}
