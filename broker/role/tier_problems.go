package role

import (
	"time"

	"github.com/klamm/klamm/broker/internal/tier"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/protocol"
)

const (
	// remoteGrace is how long a failure of tiered storage lasts before it is a problem.
	remoteGrace = 3 * time.Second
	// uploadPatience is how long an upload may be due. Large segments queue for minutes.
	uploadPatience = 15 * time.Minute
)

// tierState is the state of a broker's tiered storage at one time.
type tierState struct {
	tier.Status
	broker     protocol.NodeID
	url        string
	now        time.Time
	partitions []tier.PartitionStatus
	unknown    []protocol.UUID
}

// tierState is empty without a bucket.
func (s *services) tierState() tierState {
	t := tierState{broker: s.Config.Node.ID, url: s.Config.Remote.URL, now: time.Now()}
	if s.tier != nil {
		t.Status, t.partitions, t.unknown = s.tier.Status(), s.tier.Partitions(), s.tier.UnknownTopics()
	}
	return t
}

func (t tierState) older(since time.Time, limit time.Duration) bool {
	return !since.IsZero() && t.now.Sub(since) > limit
}

func hasLasted(f tier.Failure, now time.Time) bool {
	return f.Err != nil && !f.Since.IsZero() && now.Sub(f.Since) > remoteGrace
}

func (t tierState) lasts(f tier.Failure) bool { return hasLasted(f, t.now) }

// failsAlone reports whether a failure lasts, and is not explained by that of the bucket or by a second writer.
func (t tierState) failsAlone(f tier.Failure) bool {
	return t.Bucket.Err == nil && t.Conflict == nil && t.lasts(f)
}

func (t tierState) problems() (all []problem.Problem) {
	if t.lasts(t.Bucket) {
		all = append(all, problem.New(problem.RemoteUnavailable, "broker %d cannot use remote storage at %s: %v", t.broker, t.url, t.Bucket.Err))
	}
	if t.Conflict != nil {
		all = append(all, problem.New(problem.RemoteSecondWriter, "broker %d writes nothing to %s, and refuses producers of tiered topics: %v", t.broker, t.url, t.Conflict))
	}
	if t.failsAlone(t.Sweep) {
		all = append(all, problem.New(problem.RemoteTaskFailing, "broker %d cannot remove the objects of deleted topics: %v", t.broker, t.Sweep.Err))
	}
	if e := t.Expiry; e != nil {
		all = append(all, problem.New(problem.RemoteExpiryRule,
			"the lifecycle rule %.100q of the bucket will delete objects of broker %d at %s, such as %s on %s; they can be the only copy of their records, so remove the rule or exclude this prefix",
			e.Rule, t.broker, t.url, e.Key, e.At.UTC().Format(time.DateOnly)))
	}
	if t.IsSweeper { // the other brokers would repeat these
		for _, id := range t.unknown {
			all = append(all, problem.New(problem.RemoteTopicUnknown,
				"remote storage has objects of topic ID %s, which the cluster neither has nor has deleted; if its records are not needed, run klamm backup release %[1]s -c server.properties", id))
		}
	}
	for _, id := range t.FormerStores {
		all = append(all, problem.New(problem.RemoteTopicUnknown,
			"broker %d finds objects of the former store %s at %s, which the metadata has lost or given up; if their records are not needed, delete that folder", t.broker, id, t.url))
	}
	return append(all, t.partitionProblems()...)
}

// partitionProblems names each unreadable partition. The other kinds usually have one cause for all
// partitions, so each is reported once.
func (t tierState) partitionProblems() (all []problem.Problem) {
	var awaiting, failing, stalled []tier.PartitionStatus
	for _, p := range t.partitions {
		if p.AwaitsManifest && (t.older(p.AwaitingSince, remoteGrace) || t.lasts(p.Failure)) {
			awaiting = append(awaiting, p)
		}
		switch fails := t.failsAlone(p.Failure); {
		case fails && p.Failure.IsUnreadable():
			p.Unreadable = p.Failure.Err
		case fails:
			failing = append(failing, p)
		case t.Bucket.Err == nil && p.Leads && t.older(p.WaitingSince, uploadPatience):
			stalled = append(stalled, p)
		}
		if p.Unreadable != nil {
			all = append(all, problem.New(problem.RemoteUnreadable, "broker %d cannot read remote records of %s: %v; klamm backup verify lists all that are affected",
				t.broker, p.TopicPartition, p.Unreadable).OfTopic(p.Topic))
		}
	}
	if len(awaiting) > 0 {
		all = append(all, problem.New(problem.RemoteLeaderWaiting,
			"broker %d does not serve %d partition(s), such as %s, until it has read their manifests, because remote storage may have records that it lacks; restore its access to the bucket",
			t.broker, len(awaiting), awaiting[0].TopicPartition).OfTopic(awaiting[0].Topic))
	}
	if len(failing) > 0 {
		all = append(all, problem.New(problem.RemoteTaskFailing, "tasks of tiered storage fail on broker %d for %d partition(s), such as %s: %v",
			t.broker, len(failing), failing[0].TopicPartition, failing[0].Failure.Err).OfTopic(failing[0].Topic))
	}
	if len(stalled) > 0 {
		all = append(all, problem.New(problem.RemoteUploadStalled,
			"uploads have been due on broker %d for over %v in %d partition(s), such as %s; check remote.log.manager.copy.max.bytes.per.second and the bandwidth to the bucket",
			t.broker, uploadPatience, len(stalled), stalled[0].TopicPartition).OfTopic(stalled[0].Topic))
	}
	return all
}

// lostStoreProblems names the partitions that have remote records although the cluster has no store.
func (s *services) lostStoreProblems() (all []problem.Problem) {
	if _, active := s.broker.Image().RemoteStore(); active {
		return nil
	}
	for p := range s.replicas.Partitions() {
		if st, tp := p.TierState(), p.TopicPartition(); st.Leads && st.HasRemoteRecords() {
			all = append(all, problem.New(problem.RemoteUnreadable,
				"broker %d cannot read remote records of %s, because the metadata has no store ID; restore metadata that has it, or give them up with klamm topic delete-records",
				s.Config.Node.ID, tp).OfTopic(tp.Topic))
		}
	}
	return all
}
