package balancer

import (
	"context"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/internal/request/calls"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// reportPatience is how long a client waits for a pass whose steps are with the controller. Without a
// quorum, such a pass takes requestTimeout, and the client would give up first.
const reportPatience = 3 * time.Second

// Handlers serve the report to clients, and the planner's requests.
func (s *Service) Handlers() []calls.Handler {
	return []calls.Handler{
		calls.HandleLater(balancerstate.ReportCall, s.serveReport),
		calls.Handle(balancerstate.SuspectsCall, s.serveSuspects),
		calls.Handle(balancerstate.CopiesCall, s.serveCopies),
	}
}

func (s *Service) serveReport(ctx context.Context, req *server.Request, _ balancerstate.Question) (balancerstate.Response, error) {
	response := balancerstate.Response{Planner: s.plannerID()}
	if response.Planner == s.cfg.Node {
		response.Report = s.freshReport(ctx, calls.TopicFilter(req))
	}
	return response, nil
}

func (s *Service) serveSuspects(context.Context, *server.Request, balancerstate.Question) (balancerstate.Response, error) {
	return balancerstate.Response{
		Planner:         s.plannerID(),
		Suspects:        s.cfg.Suspects(),
		SinceOperatorMs: s.sinceOperatorMs(),
	}, nil
}

func (s *Service) plannerID() protocol.NodeID {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.img == nil {
		return protocol.NoNode
	}
	return clusterstate.FirstUnfenced(s.img)
}

func (s *Service) sinceOperatorMs() *int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.history.reassigned.IsZero() {
		return nil
	}
	return new(s.clock.Now().Sub(s.history.reassigned).Milliseconds())
}

// awaitPass returns the report of a new pass, or of the one that waits for the controller. It returns nil if this broker no longer plans.
func (s *Service) awaitPass(ctx context.Context) *balancerstate.Report {
	s.mu.Lock()
	if s.asked == nil {
		s.asked = make(chan struct{})
	}
	asked := s.asked
	s.mu.Unlock()
	wait.Signal(s.wake)
	for !wait.ReceiveWithin(ctx, asked, reportPatience) {
		if ctx.Err() != nil {
			return nil
		}
		s.mu.Lock()
		sending := s.sending
		s.mu.Unlock()
		if sending != nil {
			return sending
		}
	}
	return s.lastReport()
}

// freshReport is awaitPass without the names of the topics that the client may not describe.
func (s *Service) freshReport(ctx context.Context, mayDescribe func(topic string) bool) *balancerstate.Report {
	last := s.awaitPass(ctx)
	if last == nil {
		return nil
	}
	report := *last
	report.Work = slices.Clone(report.Work)
	for i, w := range report.Work {
		if w.Topic != "" && !mayDescribe(w.Topic) {
			report.Work[i] = w.Anonymous()
		}
	}
	return &report
}

func (s *Service) lastReport() *balancerstate.Report {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.report
}

// blocked returns the work that needs an operator. A balancer that is off or paused has none.
func (s *Service) blocked() []balancerstate.Work {
	report := s.lastReport()
	if report == nil || report.PausedUntilMs > 0 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(report.Work), func(w balancerstate.Work) bool {
		return w.State != balancerstate.Blocked || report.Mode == balancerstate.Off
	})
}

// Problems says why the balancer is blocked, if this broker plans.
func (s *Service) Problems() (all []problem.Problem) {
	for _, w := range s.blocked() {
		if w.Topic == "" {
			all = append(all, problem.New(problem.BalancerBlocked, "the balancer is blocked (%s): %s", w.Reason, w.Explanation()))
		} else {
			all = append(all, problem.New(problem.BalancerBlocked, "the balancer is blocked for %d partition(s) (%s): %s", w.Partitions, w.Reason, w.Explanation()).OfTopic(w.Topic))
		}
	}
	return all
}

// Totals are the moves for one reason.
type Totals struct {
	// Moves have been started by this broker, and Bytes is the size of their replicas.
	Moves, Bytes int64
	// Blocked counts the partitions that are blocked now.
	Blocked int
}

// Stats returns the totals for a reason.
func (s *Service) Stats(reason balancerstate.Reason) Totals {
	s.mu.Lock()
	totals := s.started[reason]
	s.mu.Unlock()
	for _, w := range s.blocked() {
		if w.Reason == reason {
			totals.Blocked += w.Partitions
		}
	}
	return totals
}
