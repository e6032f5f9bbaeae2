package decide

import (
	"iter"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/internal/cluster/policy"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// reassigning reports whether a reassignment is in progress. Its only state is in the partition:
// there are replicas to add or remove, and Replicas holds both the old and the new ones. It ends in
// the same record that adds the last new replica to the ISR.

// completeReassignment completes a reassignment once the added replicas are in the ISR,
// and reports whether it did. As in Kafka, a replica that stays need not be in sync
// unless the replication factor decreases. The balancer's moves have a stricter rule.
func (t *target) completeReassignment(p *metadata.Partition, r rules) bool {
	if len(t.adding) == 0 && len(t.removing) == 0 {
		return false
	}
	isr, replicas := clusterstate.Without(t.isr, t.removing...), clusterstate.Without(t.replicas, t.removing...)
	required := clusterstate.Without(t.adding, t.removing...)
	if len(t.adding) < len(t.removing) {
		required = replicas
	}
	if len(isr) == 0 || !containsAll(isr, required) {
		return false
	}
	if m, ok := r.automaticMove(p.ID); ok && m.Is(t.adding, t.removing) && !m.MayComplete(replicas, isr, t.isLost(p, m, r)) {
		return false
	}
	t.isr, t.replicas, t.adding, t.removing = isr, replicas, nil, nil
	return true
}

// AlterPartitionReassignments decides each partition's reassignment independently. Null replicas
// cancel a reassignment. The records of the request are atomic.
func AlterPartitionReassignments(
	img *metadata.Image, req *kmsg.AlterPartitionAssignmentsRequest, env Env,
) ([]record.Record, *kmsg.AlterPartitionAssignmentsResponse) {
	resp := kmsg.NewPtrAlterPartitionAssignmentsResponse()
	resp.AllowReplicationFactorChange = req.AllowReplicationFactorChange
	var records []record.Record
	policies := policyOf(img, env)
	var steps *automatic // made for the first step, because that reads all partitions
	decide := func(topic string, partition *kmsg.AlterPartitionAssignmentsRequestTopicPartition) ([]record.Record, error) {
		step, isAutomatic := wire.Balancer.Lookup(&partition.UnknownTags)
		if !isAutomatic {
			return reassign(img, topic, partition, req.AllowReplicationFactorChange, policies, env)
		}
		if steps == nil {
			steps = newAutomatic(img, env)
		}
		return steps.decide(topic, partition, step)
	}
	for i := range req.Topics {
		requested := &req.Topics[i]
		result := kmsg.NewAlterPartitionAssignmentsResponseTopic()
		result.Topic = requested.Topic
		for j := range requested.Partitions {
			partition := &requested.Partitions[j]
			decided, err := decide(requested.Topic, partition)
			records = append(records, decided...)
			p := kmsg.NewAlterPartitionAssignmentsResponseTopicPartition()
			p.Partition, p.ErrorCode, p.ErrorMessage = partition.Partition, int16(protocol.CodeOf(err)), messageOf(err)
			result.Partitions = append(result.Partitions, p)
		}
		resp.Topics = append(resp.Topics, result)
	}
	return records, resp
}

// reassign decides an operator's request for one partition.
func reassign(
	img *metadata.Image,
	topic string,
	req *kmsg.AlterPartitionAssignmentsRequestTopicPartition,
	mayResize bool,
	policies *policy.Policy,
	env Env,
) ([]record.Record, error) {
	t, ok := img.Topic(topic)
	if !ok {
		return nil, protocol.Errorf(protocol.ErrUnknownTopicOrPartition, "Unable to find a topic named %s.", quotable(topic))
	}
	p, ok := t.Partition(req.Partition)
	if !ok {
		return nil, protocol.Errorf(protocol.ErrUnknownTopicOrPartition, "Unable to find partition %s:%d.", topic, req.Partition)
	}
	r := rulesFor(img, env, t, func(id protocol.NodeID) bool { return clusterstate.IsActive(img, id) })
	var want target
	var err error
	cause := "reassignment"
	if req.Replicas == nil {
		cause = "reassignment cancelled"
		want, err = cancelled(t, p, r)
	} else {
		// Starting a reassignment never causes an unclean election.
		r.unclean = false
		want, err = moved(img, t, p, nodes(req.Replicas), mayResize)
		if err == nil {
			err = policies.CheckReplicas(topic, replicationFactor(p), len(req.Replicas))
		}
	}
	if err != nil {
		return nil, err
	}
	var records []record.Record
	if rec := takeOver(img, topic, p.ID); rec != nil {
		records, r.automatic = append(records, rec), nil
	}
	if rec := partitionChange(t.ID, p, want, r); rec != nil {
		explain(rec, cause)
		records = append(records, rec)
	}
	return records, nil
}

// moved returns the target of a reassignment: the new replicas, followed by those that leave once
// the new ones are in sync. A replica that an earlier target added and this one omits is both
// adding and removing, so the reassignment can still be cancelled. Kafka forgets that it was added
// if the new target adds others, and then cannot cancel.
func moved(img *metadata.Image, t *metadata.Topic, p *metadata.Partition, replicas []protocol.NodeID, mayResize bool) (target, error) {
	if err := checkAssignment(img, replicas, 0); err != nil {
		return target{}, err
	}
	// During a reassignment, compare with the target's replication factor.
	if size := len(clusterstate.Without(p.Replicas, p.RemovingReplicas...)); !mayResize && len(replicas) != size {
		return target{}, protocol.Errorf(protocol.ErrInvalidReplicationFactor,
			"The replication factor is changed from %d to %d", size, len(replicas))
	}
	return movedTo(img, p, replicas), nil
}

// movedTo is moved for replicas that have been checked.
func movedTo(img *metadata.Image, p *metadata.Partition, replicas []protocol.NodeID) target {
	want := targetOf(p)
	come := clusterstate.Without(replicas, p.Replicas...)
	want.removing = slices.Sorted(slices.Values(clusterstate.Without(p.Replicas, replicas...)))
	want.adding = slices.Sorted(slices.Values(slices.Concat(p.AddingReplicas, come)))
	want.replicas = slices.Concat(replicas, want.removing)
	want.dirs = make(map[protocol.NodeID]protocol.UUID, len(come))
	for _, id := range come {
		want.dirs[id] = defaultDir(img, id)
	}
	return want
}

// cancelled returns the partition with the replicas that it had before its reassignment. Kafka
// refuses that whenever none of them is in sync, unless unclean elections are enabled.
func cancelled(t *metadata.Topic, p *metadata.Partition, r rules) (target, error) {
	if !clusterstate.IsReassigning(p) {
		return target{}, protocol.ErrNoReassignmentInProgress
	}
	want := targetOf(p)
	want.replicas, want.isr = clusterstate.Without(p.Replicas, p.AddingReplicas...), clusterstate.Without(p.ISR, p.AddingReplicas...)
	want.adding, want.removing = nil, nil
	if !keepsCandidate(p, p.AddingReplicas) && !r.unclean {
		return target{}, protocol.Errorf(protocol.ErrInvalidReplicaAssignment,
			"Unable to revert partition assignment for %s:%d because it would require an unclean leader election.", t.Name, p.ID)
	}
	return want, nil
}

// keepsCandidate reports whether a replica can still lead, now or later, after the given ones
// leave. That needs a member of the ISR. If the ISR is empty, it needs both an ELR member and the
// last known leader, because an ELR member may lose its eligibility when it returns.
func keepsCandidate(p *metadata.Partition, leave []protocol.NodeID) bool {
	losesAll := func(ids []protocol.NodeID) bool {
		return len(ids) > 0 && len(clusterstate.Without(ids, leave...)) == 0
	}
	if len(p.ISR) > 0 {
		return !losesAll(p.ISR)
	}
	return !losesAll(p.ELR) && !losesAll(p.LastKnownELR)
}

// ListPartitionReassignments lists the reassignments in progress, of all topics or of the requested
// ones. Unknown topics and partitions are omitted.
func ListPartitionReassignments(img *metadata.Image, req *kmsg.ListPartitionReassignmentsRequest) *kmsg.ListPartitionReassignmentsResponse {
	resp := kmsg.NewPtrListPartitionReassignmentsResponse()
	marksMoves, rate := wire.Balancer.In(&req.UnknownTags), balancerstate.SettingsOf(img).BytesPerSecond
	list := func(t *metadata.Topic, partitions iter.Seq[*metadata.Partition]) {
		result := kmsg.NewListPartitionReassignmentsResponseTopic()
		result.Topic = t.Name
		for p := range partitions {
			if !clusterstate.IsReassigning(p) {
				continue
			}
			entry := kmsg.NewListPartitionReassignmentsResponseTopicPartition()
			entry.Partition = p.ID
			entry.Replicas = protocol.Int32s(p.Replicas)
			entry.AddingReplicas = protocol.Int32s(p.AddingReplicas)
			entry.RemovingReplicas = protocol.Int32s(p.RemovingReplicas)
			if m, isAutomatic := balancerstate.InProgress(img, t, p); isAutomatic && marksMoves {
				wire.Balancer.Set(&entry.UnknownTags, balancerstate.Encode(balancerstate.Listing{Reason: m.Reason, BytesPerSecond: rate}))
			}
			result.Partitions = append(result.Partitions, entry)
		}
		if len(result.Partitions) > 0 {
			resp.Topics = append(resp.Topics, result)
		}
	}
	if req.Topics == nil {
		for t := range img.Topics() {
			list(t, t.Partitions())
		}
		return resp
	}
	for _, requested := range req.Topics {
		t, ok := img.Topic(requested.Topic)
		if !ok {
			continue
		}
		var partitions []*metadata.Partition
		for _, id := range slices.Compact(slices.Sorted(slices.Values(requested.Partitions))) {
			if p, ok := t.Partition(id); ok {
				partitions = append(partitions, p)
			}
		}
		list(t, slices.Values(partitions))
	}
	return resp
}

func nodes(ids []int32) []protocol.NodeID {
	out := make([]protocol.NodeID, len(ids))
	for i, id := range ids {
		out[i] = protocol.NodeID(id)
	}
	return out
}
