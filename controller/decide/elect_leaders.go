package decide

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/internal/cluster/policy"
	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// Election types of ElectLeaders (KIP-460).
const (
	electPreferred int8 = 0
	electUnclean   int8 = 1
)

// ElectLeaders decides each election that an administrator requests independently: a preferred
// election, or an unclean one for an offline partition. A request for all partitions omits from its
// response those that need no election.
func ElectLeaders(img *metadata.Image, req *kmsg.ElectLeadersRequest, env Env) ([]record.Record, *kmsg.ElectLeadersResponse, error) {
	kind := req.ElectionType
	if req.Version < 1 {
		kind = electPreferred
	}
	var chosen *protocol.NodeID
	if id, ok := logreport.Chosen(req); ok {
		kind, chosen = electUnclean, &id
	}
	if kind != electPreferred && kind != electUnclean {
		return nil, nil, protocol.Errorf(protocol.ErrInvalidRequest, "Unknown election type %d", kind)
	}
	// klamm partition recover names the replica, after it has shown the operator what would be lost.
	var protection policy.Protection
	if kind == electUnclean && chosen == nil {
		protection = protectionOf(img)
	}
	resp := kmsg.NewPtrElectLeadersResponse()
	var records []record.Record
	result := func(topic string) *kmsg.ElectLeadersResponseTopic {
		t := kmsg.NewElectLeadersResponseTopic()
		t.Topic = topic
		resp.Topics = append(resp.Topics, t)
		return &resp.Topics[len(resp.Topics)-1]
	}
	elect := func(to *kmsg.ElectLeadersResponseTopic, id int32) {
		rec, err := electLeader(img, to.Topic, id, kind, chosen, protection, env)
		if rec != nil {
			records = append(records, rec)
		}
		p := kmsg.NewElectLeadersResponseTopicPartition()
		p.Partition, p.ErrorCode, p.ErrorMessage = id, int16(protocol.CodeOf(err)), messageOf(err)
		to.Partitions = append(to.Partitions, p)
	}
	if req.Topics == nil {
		for t := range img.Topics() {
			to := result(t.Name)
			for p := range t.Partitions() {
				if needsElection(p, kind) {
					elect(to, p.ID)
				}
			}
		}
		return records, resp, nil
	}
	for i := range req.Topics {
		to := result(req.Topics[i].Topic)
		for _, id := range req.Topics[i].Partitions {
			elect(to, id)
		}
	}
	return records, resp, nil
}

func needsElection(p *metadata.Partition, kind int8) bool {
	if kind == electPreferred {
		return p.Leader != p.Replicas[0]
	}
	return leaderless(p)
}

func electLeader(
	img *metadata.Image,
	topic string,
	id int32,
	kind int8,
	chosen *protocol.NodeID,
	protection policy.Protection,
	env Env,
) (record.Record, error) {
	t, ok := img.Topic(topic)
	if !ok {
		return nil, protocol.Errorf(protocol.ErrUnknownTopicOrPartition, "No such topic as %s", quotable(topic))
	}
	p, ok := t.Partition(id)
	if !ok {
		return nil, protocol.Errorf(protocol.ErrUnknownTopicOrPartition, "No such partition as %s-%d", topic, id)
	}
	if !needsElection(p, kind) {
		return nil, protocol.Errorf(protocol.ErrElectionNotNeeded, "Leader election not needed for topic partition.")
	}
	if err := protection.CheckUncleanElection(topic); err != nil {
		return nil, err
	}
	want := targetOf(p)
	r := rulesFor(img, env, t, func(id protocol.NodeID) bool { return clusterstate.IsActive(img, id) })
	r.unclean, r.immediately, r.chosen = kind == electUnclean, true, chosen
	want.preferred = kind == electPreferred
	rec := partitionChange(t.ID, p, want, r)
	switch {
	case rec != nil && kind == electPreferred:
		explain(rec, preferredElection)
		return rec, nil
	case rec != nil:
		explain(rec, uncleanElection)
		return rec, nil
	case kind == electPreferred && slices.Contains(r.evictions.Evicted, p.Replicas[0]):
		return nil, protocol.Errorf(protocol.ErrPreferredLeaderNotAvailable,
			"The preferred leader, broker %d, is evicted; klamm cluster health says why, and when that ends.", p.Replicas[0])
	case kind == electPreferred && slices.Contains(r.behind(p), p.Replicas[0]):
		return nil, protocol.Errorf(protocol.ErrPreferredLeaderNotAvailable,
			"The preferred leader, broker %d, lacks records that were acknowledged with acks=1; try again when it has caught up.", p.Replicas[0])
	case kind == electPreferred:
		return nil, protocol.Errorf(protocol.ErrPreferredLeaderNotAvailable, "The preferred leader was not available.")
	default:
		return nil, protocol.Errorf(protocol.ErrEligibleLeadersNotAvailable, "Eligible topic partition leaders are not available.")
	}
}

// Rebalance elects the preferred leaders of up to most partitions, for
// auto.leader.rebalance.enable. more reports that there may be others.
func Rebalance(img *metadata.Image, most int, env Env) (records []record.Record, more bool) {
	return electSome(img, most, env, func(p *metadata.Partition) bool { return p.Leader != p.Replicas[0] },
		func(r *rules, want *target) bool { want.preferred, r.unclean = true, false; return true }, preferredElection)
}

// ElectUnclean runs unclean elections for up to most offline partitions whose topics set
// unclean.leader.election.enable.
func ElectUnclean(img *metadata.Image, most int, env Env) (records []record.Record, more bool) {
	return electSome(img, most, env, leaderless, func(r *rules, _ *target) bool { return r.unclean }, uncleanElection)
}

// ElectLeaderless elects leaders for up to most offline partitions that can have one. It finishes
// the elections after a broker's return, which may be too many for one decision or be interrupted
// by a controller failover.
func ElectLeaderless(img *metadata.Image, most int, env Env) (records []record.Record, more bool) {
	return electSome(img, most, env, leaderless, func(*rules, *target) bool { return true }, "a broker came back")
}

func leaderless(p *metadata.Partition) bool { return p.Leader == protocol.NoNode }

// electSome elects leaders for up to most partitions that satisfy needs. set adjusts each election,
// and returns false to skip it.
func electSome(
	img *metadata.Image,
	most int,
	env Env,
	needs func(*metadata.Partition) bool,
	set func(*rules, *target) bool,
	cause string,
) (records []record.Record, more bool) {
	cache := activeRules(img, env, protocol.NoNode)
	for t := range img.Topics() {
		for p := range t.Partitions() {
			if !needs(p) {
				continue
			}
			if len(records) == most {
				return records, true
			}
			want, r := targetOf(p), cache.of(t)
			if !set(&r, &want) {
				continue
			}
			if rec := partitionChange(t.ID, p, want, r); rec != nil {
				explain(rec, cause)
				records = append(records, rec)
			}
		}
	}
	return records, false
}
