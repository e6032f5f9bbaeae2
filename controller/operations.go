package controller

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/controller/decide"
	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/internal/wire/liveness"
	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// Each operation queues a request at once and returns its Pending response. It does not modify the
// request, and the caller must not modify it afterwards. For an administrator's request, by is the
// principal that the records name as their cause.

// RegisterBroker registers a broker. The result is its broker epoch.
func (c *Controller) RegisterBroker(req *kmsg.BrokerRegistrationRequest, deadline time.Time) *Pending[protocol.BrokerEpoch] {
	id := protocol.NodeID(req.BrokerID)
	var leaving decide.Leaving
	p := newPending(req, "BrokerRegistration", "", deadline, func(a *activeState, epoch *protocol.BrokerEpoch) (decision, error) {
		now := time.Now()
		records, e, err := decide.RegisterBroker(a.pending, req, a.mustAwaitSession(req, now), c.cfg.Env, &leaving)
		if err != nil || e < 0 {
			return decision{records: records, more: err == nil}, err
		}
		*epoch = e
		old, _ := a.pending.Broker(id)
		previous, served := a.sessions.historyAfter(old, e)
		if !served {
			setServedEpoch(records, previous)
		}
		return decision{records: records, then: func(first, last int64) {
			if ended := a.sessions.of[id]; ended != nil {
				c.evictions.restarted(id, ended.heard)
			}
			delete(c.backlogs, id)
			a.sessions.registered(id, last, int64(e) == first, now)
			a.sessions.of[id].previous, a.sessions.of[id].served = previous, served
			c.logger.Info().Int32("broker", int32(id)).Int64("broker_epoch", int64(e)).Msg("registered broker")
		}}, nil
	})
	c.submit(p.op)
	return p
}

// Heartbeat renews a broker's session and changes its state as requested.
func (c *Controller) Heartbeat(req *kmsg.BrokerHeartbeatRequest, deadline time.Time) *Pending[*kmsg.BrokerHeartbeatResponse] {
	id := protocol.NodeID(req.BrokerID)
	var p *Pending[*kmsg.BrokerHeartbeatResponse]
	var report *liveness.Report
	if r, ok := liveness.ReportOf(&req.UnknownTags); ok {
		report = &r
	}
	var logs *logreport.Report
	if r, ok := logreport.ReportOf(&req.UnknownTags); ok {
		logs = &r
	}
	backlogs, areBacklogsReadable := liveness.BacklogsOf(&req.UnknownTags)
	var marked protocol.UUID
	if value := wire.RemoteMarker.Value(&req.UnknownTags); len(value) == len(marked) {
		marked = protocol.UUID(value)
	}
	// A heartbeat does not count toward maxQueuedBytes, so that large queued requests cannot expire
	// a session. So it must not keep its tagged fields, which may be large.
	req = new(*req)
	req.UnknownTags = kmsg.Tags{}
	p = newPending(nil, "BrokerHeartbeat", "", deadline, func(a *activeState, resp **kmsg.BrokerHeartbeatResponse) (decision, error) {
		if b, ok := a.pending.Broker(id); ok && int64(b.Epoch) == req.BrokerEpoch {
			a.noteLogs(b, logs, p.op.received)
			if !areBacklogsReadable {
				backlogs.BehindInOthers = clusterstate.UnfencedPeers(a.pending, id)
			}
			a.noteBacklogs(id, backlogs)
		}
		d, err := c.heartbeat(a, req, report, marked, p.op.received, resp)
		if err == nil && logs != nil {
			a.sessions.ack(id).Tag(&(*resp).UnknownTags)
		}
		return d, err
	})
	p.op.heartbeatOf = incarnation{id, protocol.BrokerEpoch(req.BrokerEpoch)}
	// A heartbeat that is too late for a decision still shows that the broker is alive.
	p.op.tooLate = func(a *activeState) {
		if b, ok := a.pending.Broker(id); ok && int64(b.Epoch) == req.BrokerEpoch {
			a.sessions.touch(id, p.op.received)
		}
	}
	c.submit(p.op)
	return p
}

func (c *Controller) heartbeat(
	a *activeState,
	req *kmsg.BrokerHeartbeatRequest,
	report *liveness.Report,
	marked protocol.UUID,
	received time.Time,
	resp **kmsg.BrokerHeartbeatResponse,
) (decision, error) {
	id := protocol.NodeID(req.BrokerID)
	var progress decide.Progress
	if known, ok := a.sessions.of[id]; ok {
		progress = known.progress
	}
	progress.MarkedStore = marked
	if report != nil && report.DiskHang > 0 {
		progress.FenceReason = diskHangs(*report)
	}
	records, r, err := decide.Heartbeat(a.pending, req, progress, c.cfg.Env)
	if err != nil {
		return decision{}, err
	}
	*resp = r
	session := a.sessions.touch(id, received)
	if report != nil {
		a.noteReport(incarnation{id, protocol.BrokerEpoch(req.BrokerEpoch)}, *report, received)
		a.tagVerdict(id, r)
	}
	before, _ := a.pending.Broker(id)
	return decision{records: records, then: func(_, last int64) {
		after, _ := a.pending.Broker(id)
		if after.InControlledShutdown && !after.Fenced {
			session.progress.ShutDown = last
		}
		if before.Fenced && !after.Fenced {
			session.served = true
			a.schedule(electLeaderless) // the elections may be too many for this op
		}
		if before.Fenced != after.Fenced || before.InControlledShutdown != after.InControlledShutdown {
			c.logger.Info().Int32("broker", int32(id)).Bool("fenced", after.Fenced).
				Bool("shutting_down", after.InControlledShutdown).Msg("broker changed state")
		}
		if n := len(before.LogDirs) - len(after.LogDirs); n > 0 {
			c.logger.Warn().Int32("broker", int32(id)).Int("lost", n).Int("left", len(after.LogDirs)).Msg("broker has lost log directories")
		}
	}}, nil
}

// AssignReplicasToDirs records the directories that a broker reports for its replicas.
func (c *Controller) AssignReplicasToDirs(
	req *kmsg.AssignReplicasToDirsRequest, deadline time.Time,
) *Pending[*kmsg.AssignReplicasToDirsResponse] {
	p := newPending(req, "AssignReplicasToDirs", "", deadline,
		func(a *activeState, resp **kmsg.AssignReplicasToDirsResponse) (decision, error) {
			records, r, err := decide.AssignReplicasToDirs(a.pending, req, c.cfg.Env)
			// A broker that cannot report its logs requests no election for a replica on a new disk.
			if slices.ContainsFunc(records, func(rec record.Record) bool {
				change, ok := rec.(*record.PartitionChange)
				return ok && change.Directories != nil && change.LastKnownELR != nil
			}) {
				a.schedule(electLeaderless)
			}
			*resp = r
			return decision{records: records}, err
		})
	c.submit(p.op)
	return p
}

// UnregisterBroker removes a broker's registration.
func (c *Controller) UnregisterBroker(id protocol.NodeID, by string, deadline time.Time) *Pending[struct{}] {
	var leaving decide.Leaving
	p := newPending(nil, "UnregisterBroker", by, deadline, func(a *activeState, _ *struct{}) (decision, error) {
		records, more, err := decide.UnregisterBroker(a.pending, id, c.cfg.Env, &leaving)
		return decision{records: records, more: more, then: func(_, _ int64) {
			if !more {
				delete(a.sessions.of, id)
			}
		}}, err
	})
	c.submit(p.op)
	return p
}

// RegisterController registers a controller.
func (c *Controller) RegisterController(req *kmsg.ControllerRegistrationRequest, deadline time.Time) *Pending[struct{}] {
	p := newPending(req, "ControllerRegistration", "", deadline, func(a *activeState, _ *struct{}) (decision, error) {
		records, err := decide.RegisterController(a.pending, req)
		return decision{records: records}, err
	})
	c.submit(p.op)
	return p
}

// AllocateProducerIDs allocates a block of producer IDs.
func (c *Controller) AllocateProducerIDs(
	req *kmsg.AllocateProducerIDsRequest, deadline time.Time,
) *Pending[*kmsg.AllocateProducerIDsResponse] {
	// Without its tagged fields, the request is too small to count toward maxQueuedBytes.
	req = new(*req)
	req.UnknownTags = kmsg.Tags{}
	p := newPending(nil, "AllocateProducerIds", "", deadline,
		func(a *activeState, resp **kmsg.AllocateProducerIDsResponse) (decision, error) {
			records, r, err := decide.AllocateProducerIDs(a.pending, req)
			*resp = r
			return decision{records: records}, err
		})
	c.submit(p.op)
	return p
}

// Change is the result of a change that a client requested.
type Change[R any] struct {
	Response R
	// Offset is the offset of the change's last record, or −1 if it has none. A node that has
	// replayed it has the whole change.
	Offset int64
}

// CreateTopics creates topics. The records of the request are committed atomically.
func (c *Controller) CreateTopics(
	req *kmsg.CreateTopicsRequest, by string, deadline time.Time,
) *Pending[Change[*kmsg.CreateTopicsResponse]] {
	return c.CreateTopicsWithin(nil, req, by, deadline)
}

// CreateTopicsWithin is CreateTopics under a client's mutation quota.
func (c *Controller) CreateTopicsWithin(
	admit decide.Admit, req *kmsg.CreateTopicsRequest, by string, deadline time.Time,
) *Pending[Change[*kmsg.CreateTopicsResponse]] {
	return change(c, req, "CreateTopics", by, deadline, func(a *activeState) ([]record.Record, *kmsg.CreateTopicsResponse) {
		return decide.CreateTopics(a.pending, req, c.envWith(admit))
	})
}

// DeleteTopics deletes topics. The records of the request are committed atomically.
func (c *Controller) DeleteTopics(
	req *kmsg.DeleteTopicsRequest, by string, deadline time.Time,
) *Pending[Change[*kmsg.DeleteTopicsResponse]] {
	return c.DeleteTopicsWithin(nil, req, by, deadline)
}

// DeleteTopicsWithin is DeleteTopics under a client's mutation quota.
func (c *Controller) DeleteTopicsWithin(
	admit decide.Admit, req *kmsg.DeleteTopicsRequest, by string, deadline time.Time,
) *Pending[Change[*kmsg.DeleteTopicsResponse]] {
	return change(c, req, "DeleteTopics", by, deadline, func(a *activeState) ([]record.Record, *kmsg.DeleteTopicsResponse) {
		return decide.DeleteTopics(a.pending, req, c.envWith(admit))
	})
}

// CreatePartitions adds partitions to topics. The records of the request are committed atomically.
func (c *Controller) CreatePartitions(
	req *kmsg.CreatePartitionsRequest, by string, deadline time.Time,
) *Pending[Change[*kmsg.CreatePartitionsResponse]] {
	return c.CreatePartitionsWithin(nil, req, by, deadline)
}

// CreatePartitionsWithin is CreatePartitions under a client's mutation quota.
func (c *Controller) CreatePartitionsWithin(
	admit decide.Admit, req *kmsg.CreatePartitionsRequest, by string, deadline time.Time,
) *Pending[Change[*kmsg.CreatePartitionsResponse]] {
	return change(c, req, "CreatePartitions", by, deadline, func(a *activeState) ([]record.Record, *kmsg.CreatePartitionsResponse) {
		return decide.CreatePartitions(a.pending, req, c.envWith(admit))
	})
}

func (c *Controller) envWith(admit decide.Admit) decide.Env {
	env := c.cfg.Env
	env.Admit = admit
	return env
}

func change[R any](
	c *Controller,
	req kmsg.Request,
	name, by string,
	deadline time.Time,
	run func(a *activeState) ([]record.Record, R),
) *Pending[Change[R]] {
	p := newPending(req, name, by, deadline, func(a *activeState, result *Change[R]) (decision, error) {
		records, resp := run(a)
		result.Response, result.Offset = resp, -1
		return decision{records: records, then: func(_, last int64) { result.Offset = last }}, nil
	})
	p.op.atomic = true
	c.submit(p.op)
	return p
}
