package controller

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/controller/decide"
	"github.com/klamm/klamm/internal/cluster/policy"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
)

// This file has the operations on partitions' replicas, ISRs and leaders.

// AlterPartition decides the ISRs that a broker proposes for the partitions that it leads.
func (c *Controller) AlterPartition(req *kmsg.AlterPartitionRequest, deadline time.Time) *Pending[*kmsg.AlterPartitionResponse] {
	p := newPending(req, "AlterPartition", "", deadline, func(a *activeState, resp **kmsg.AlterPartitionResponse) (decision, error) {
		records, r, err := decide.AlterPartition(a.pending, req, c.cfg.Env)
		*resp = r
		if err != nil || len(records) > 0 || !asksForConfirmation(req) {
			return decision{records: records}, err
		}
		// A replaced controller must confirm nothing.
		confirmer, ok := c.log.(leadershipConfirmer)
		if !ok {
			return decision{records: []record.Record{&record.NoOp{}}}, nil
		}
		epoch := a.epoch
		return decision{confirm: func(ctx context.Context) error { return confirmer.ConfirmLeadership(ctx, epoch) }}, nil
	})
	c.submit(p.op)
	return p
}

// leadershipConfirmer is a Log that can prove its leadership without committing a record.
type leadershipConfirmer interface {
	ConfirmLeadership(ctx context.Context, epoch protocol.ControllerEpoch) error
}

var _ leadershipConfirmer = (*raftlog.Engine)(nil)

// asksForConfirmation reports whether a broker asks if it still leads, instead of proposing ISRs.
func asksForConfirmation(req *kmsg.AlterPartitionRequest) bool {
	return len(req.Topics) > 0 && len(req.Topics[0].Partitions) > 0 && req.Topics[0].Partitions[0].PartitionEpoch == wire.ConfirmLeaderEpoch
}

// ElectLeaders runs the elections that an administrator requests. The records of the request need
// not be atomic.
func (c *Controller) ElectLeaders(
	req *kmsg.ElectLeadersRequest, by string, deadline time.Time,
) *Pending[Change[*kmsg.ElectLeadersResponse]] {
	p := newPending(req, "ElectLeaders", by, deadline, func(a *activeState, result *Change[*kmsg.ElectLeadersResponse]) (decision, error) {
		records, resp, err := decide.ElectLeaders(a.pending, req, c.cfg.Env)
		result.Response, result.Offset = resp, -1
		return decision{records: records, then: func(_, last int64) { result.Offset = last }}, err
	})
	c.submit(p.op)
	return p
}

// AlterPartitionReassignments starts or cancels reassignments.
func (c *Controller) AlterPartitionReassignments(
	req *kmsg.AlterPartitionAssignmentsRequest, by string, deadline time.Time,
) *Pending[Change[*kmsg.AlterPartitionAssignmentsResponse]] {
	return change(c, req, "AlterPartitionReassignments", by, deadline,
		func(a *activeState) ([]record.Record, *kmsg.AlterPartitionAssignmentsResponse) {
			return decide.AlterPartitionReassignments(a.pending, req, c.cfg.Env)
		})
}

// ListPartitionReassignments lists the reassignments in progress.
func (c *Controller) ListPartitionReassignments(
	req *kmsg.ListPartitionReassignmentsRequest, deadline time.Time,
) *Pending[*kmsg.ListPartitionReassignmentsResponse] {
	p := newPending(req, "ListPartitionReassignments", "", deadline,
		func(a *activeState, resp **kmsg.ListPartitionReassignmentsResponse) (decision, error) {
			*resp = decide.ListPartitionReassignments(a.pending, req)
			// Brokers forward this request, so it can tell a client the policies in this controller's file.
			if policy.ReportCall.IsIn(req) {
				env := &c.cfg.Env
				policy.ReportCall.Respond(*resp, policy.Report{
					Settings:   policy.SettingsOf(a.pending, env.Static),
					Partitions: int(env.NumPartitions), Replicas: int(env.ReplicationFactor), FileDefaults: policy.FileDefaults(env.Static),
				})
			}
			return decision{}, nil
		})
	c.submit(p.op)
	return p
}
