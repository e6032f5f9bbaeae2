package broker

import (
	"context"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/request/calls"
	"github.com/klamm/klamm/internal/wire/liveness"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// DiskHang returns for how long a write to a log directory has hung, or 0.
func (b *Broker) DiskHang() time.Duration { return b.monitor.disk.Load().hang }

// ControllerSilence returns for how long no controller has responded to a heartbeat.
func (b *Broker) ControllerSilence() time.Duration {
	if h := b.heartbeater.Load(); h != nil {
		return h.silence()
	}
	return 0
}

// Memory returns how much of its limit the transaction coordinator uses.
func (t *Transactions) Memory() problem.Usage { return t.service.Memory() }

// withProblems makes DescribeCluster report the broker's problems, or those of controllers, to a client that asks.
func (b *Broker) withProblems(describeCluster server.API, cfg APIConfig) server.API {
	serve := func(ctx context.Context, req *server.Request, question problem.Question) (problem.Report, error) {
		if len(question.Controllers) > 0 && cfg.ControllerProblems != nil {
			return problem.Report{Broker: int32(b.cfg.NodeID), Problems: cfg.ControllerProblems(ctx, question.Controllers)}, nil
		}
		return b.problemReport(cfg, req, question), nil
	}
	return calls.Extend(describeCluster, calls.HandleLater(problem.Call, serve))
}

func (b *Broker) problemReport(cfg APIConfig, req *server.Request, question problem.Question) problem.Report {
	id, mayDescribe := int32(b.cfg.NodeID), calls.TopicFilter(req)
	report := problem.Report{Broker: id, Problems: problem.Summarize(id, cfg.Problems(), calls.ProblemFilter(req)), Delays: b.Delays()}
	if question.Voters && cfg.Voters != nil {
		report.Voters = protocol.Int32s(cfg.Voters())
	}
	report.Evicted = b.Verdict().Evicted
	if question.Backlogs {
		report.Backlogs = slices.DeleteFunc(b.backlogs(time.Now()), func(b liveness.Backlog) bool { return !mayDescribe(b.Topic) })
	}
	if cfg.Backup != nil {
		report.Backup = cfg.Backup()
	}
	for topic := range b.Image().Topics() {
		if !mayDescribe(topic.Name) {
			report.HiddenTopics++
			report.HiddenImpaired += countImpaired(topic)
		}
	}
	return report
}

// countImpaired counts the partitions that have no leader, or a replica out of sync other
// than one that is being added.
func countImpaired(topic *metadata.Topic) (count int) {
	for p := range topic.Partitions() {
		lags := func(id protocol.NodeID) bool {
			return !slices.Contains(p.ISR, id) && !slices.Contains(p.AddingReplicas, id)
		}
		if p.Leader == protocol.NoNode || slices.ContainsFunc(p.Replicas, lags) {
			count++
		}
	}
	return count
}
