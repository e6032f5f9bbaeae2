package broker

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// DiskHang returns for how long a write to a log directory has hung, or 0.
func (b *Broker) DiskHang() time.Duration { return b.monitor.latest.Load().DiskHang }

// ControllerSilence returns for how long no controller has responded to a heartbeat.
func (b *Broker) ControllerSilence() time.Duration {
	if h := b.heartbeater.Load(); h != nil {
		return h.silence()
	}
	return 0
}

// Memory returns how much of its limit the transaction coordinator uses.
func (t *Transactions) Memory() problem.Usage { return t.service.Memory() }

// withProblems makes DescribeCluster report the broker's problems to a client that asks for
// them and has Describe on the cluster.
func (b *Broker) withProblems(describeCluster server.API, cfg APIConfig) server.API {
	describe := describeCluster.Handle
	describeCluster.Handle = func(ctx context.Context, req *server.Request) server.Answer {
		question, requested := problem.Asked(&req.Body.(*kmsg.DescribeClusterRequest).UnknownTags)
		described := describe(ctx, req)
		resp := described.Response.(*kmsg.DescribeClusterResponse)
		if !requested || resp.ErrorCode != 0 || !req.Allows(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeCluster, auth.ClusterName) {
			return described
		}
		id := int32(b.cfg.NodeID)
		if len(question.Controllers) > 0 && cfg.ControllerProblems != nil {
			return server.Answer{Wait: func(ctx context.Context) server.Answer {
				report := problem.Report{Broker: id, Problems: cfg.ControllerProblems(ctx, question.Controllers)}
				report.Attach(&resp.UnknownTags)
				return described
			}}
		}
		mayDescribe := func(topic string) bool {
			return req.Allows(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, topic)
		}
		report := problem.Report{Broker: id, Problems: problem.Summarize(id, cfg.Problems(), mayDescribe)}
		if cfg.Backup != nil {
			report.Backup = cfg.Backup()
		}
		for topic := range b.Image().Topics() {
			if !mayDescribe(topic.Name) {
				report.HiddenTopics++
				report.HiddenImpaired += countImpaired(topic)
			}
		}
		report.Attach(&resp.UnknownTags)
		return described
	}
	return describeCluster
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
