package decide

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/internal/cluster/ownfeature"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// This file decides the steps of the balancer's planner. Package balancerstate has the rules.

// maxStepBytes limits a balancerstate.Step as JSON.
const maxStepBytes = 1024

// automatic decides the steps of one request.
type automatic struct {
	img      *metadata.Image
	env      Env
	settings balancerstate.Settings
	rules    *balancerstate.Rules
	// decided holds the partitions of the earlier steps, whose records the image lacks.
	decided map[protocol.TopicPartition]bool
}

func newAutomatic(img *metadata.Image, env Env) *automatic {
	settings := balancerstate.SettingsOf(img)
	return &automatic{
		img:      img,
		env:      env,
		settings: settings,
		rules:    balancerstate.NewRules(img, settings),
		decided:  make(map[protocol.TopicPartition]bool),
	}
}

// moveRecord stores a partition's move. Nil removes it.
func moveRecord(topic string, partition int32, m *balancerstate.Move) record.Record {
	res, key := balancerstate.Key(topic, partition)
	rec := &record.Config{ResourceType: res.Type, ResourceName: res.Name, Name: key}
	if m != nil {
		rec.Value = new(string(balancerstate.Encode(*m)))
	}
	return rec
}

// decide returns the records of one step.
func (a *automatic) decide(topic string, req *kmsg.AlterPartitionAssignmentsRequestTopicPartition, text []byte) ([]record.Record, error) {
	step, err := balancerstate.Decode[balancerstate.Step](text[:min(len(text), maxStepBytes)])
	tp := protocol.TopicPartition{Topic: topic, Partition: req.Partition}
	switch {
	case err != nil || len(step.Cause) > balancerstate.MaxCauseBytes:
		return nil, invalidf("The step of the balancer is invalid.")
	case !ownfeature.Cluster.IsFinalized(a.img):
		return nil, violationf("The balancer needs the feature %s.", ownfeature.Cluster.Name)
	case a.decided[tp]:
		return nil, invalidf("The request has two steps for one partition.")
	}
	a.decided[tp] = true
	records, err := a.decideValid(tp, step, nodes(req.Replicas))
	return because(records, balancerstate.CausePrefix+step.Cause), err
}

func (a *automatic) decideValid(tp protocol.TopicPartition, step balancerstate.Step, order []protocol.NodeID) ([]record.Record, error) {
	if step.Action == balancerstate.Forget {
		return a.forget(tp, step.Move), nil
	}
	p, exists := a.img.Partition(tp)
	t, _ := a.img.Topic(tp.Topic)
	if !exists || t.ID.String() != step.TopicID || p.PartitionEpoch != step.Epoch {
		return nil, outdated("partition")
	}
	if step.ControllerEpoch != a.img.Epoch() {
		return nil, outdated("active controller")
	}
	// No automatic step causes an unclean election.
	r := rulesFor(a.img, a.env, t, func(id protocol.NodeID) bool { return clusterstate.IsActive(a.img, id) })
	r.unclean, r.isStep = false, true
	m := balancerstate.Move{TopicID: step.TopicID, Reason: step.Reason, From: step.From, To: step.To}
	switch {
	case step.Action == balancerstate.Cancel:
		return a.cancel(t, p, r)
	case step.Action == balancerstate.Replace && balancerstate.Confirms(a.img, t, p, m):
		return confirm(t, p, r)
	case !a.settings.Mode.Allows(step.Reason):
		return nil, violationf("The mode %s of the balancer does not allow this step.", a.settings.Mode)
	case step.NowMs < a.settings.PausedUntilMs:
		return nil, violationf("The balancer is paused.")
	case step.Action == balancerstate.Replace:
		return a.replace(t, p, m, r)
	case step.Action == balancerstate.Reorder && step.Reason != balancerstate.Repair:
		return a.reorder(t, p, order, step.Reason, r)
	}
	return nil, invalidf("The step of the balancer is invalid.")
}

// outdated is the error for a step that the planner must decide again.
func outdated(what string) error {
	return protocol.Errorf(protocol.ErrInvalidUpdateVersion, "The %s has changed since the balancer planned this step.", what)
}

// forget removes a move's record, unless it has changed or the move is in progress.
func (a *automatic) forget(tp protocol.TopicPartition, seen balancerstate.Move) []record.Record {
	text, _ := a.img.Config(balancerstate.Key(tp.Topic, tp.Partition))
	if text != string(balancerstate.Encode(seen)) {
		return nil
	}
	if p, exists := a.img.Partition(tp); exists {
		t, _ := a.img.Topic(tp.Topic)
		if _, inProgress := balancerstate.InProgress(a.img, t, p); inProgress {
			return nil
		}
	}
	return []record.Record{moveRecord(tp.Topic, tp.Partition, nil)}
}

func (a *automatic) cancel(t *metadata.Topic, p *metadata.Partition, r rules) ([]record.Record, error) {
	m, inProgress := balancerstate.InProgress(a.img, t, p)
	switch {
	case !inProgress:
		return nil, protocol.ErrNoReassignmentInProgress
	case !m.MayCancel(p):
		return nil, violationf("The move of %s-%d cannot be cancelled, because the partition has no leader or its new replica is in sync or eligible to lead.", t.Name, p.ID)
	}
	want, err := cancelled(t, p, r)
	if err != nil {
		return nil, err
	}
	// The old replica returns to its place, so that it stays the preferred leader if it was.
	want.replicas = clusterstate.Without(p.Replicas, m.From)
	want.replicas[slices.Index(want.replicas, m.To)] = m.From
	return []record.Record{partitionChange(t.ID, p, want, r)}, nil
}

// confirm ends a repair if its old replica is still down, and another one is in sync with the new one.
func confirm(t *metadata.Topic, p *metadata.Partition, r rules) ([]record.Record, error) {
	rec := partitionChange(t.ID, p, targetOf(p), r)
	if rec == nil {
		return nil, outdated("state of the replicas")
	}
	return []record.Record{rec}, nil
}

func (a *automatic) replace(t *metadata.Topic, p *metadata.Partition, m balancerstate.Move, r rules) ([]record.Record, error) {
	if obstacle := a.rules.Check(t, p, m); obstacle != balancerstate.None {
		return nil, violationf("%s-%d %s.", t.Name, p.ID, obstacle)
	}
	replicas := slices.Clone(p.Replicas)
	switch {
	case clusterstate.IsReassigning(p):
		replicas = clusterstate.Without(replicas, m.From)
	case a.rules.Moves >= balancerstate.MaxMoves:
		return nil, violationf("The balancer already moves %d partitions.", balancerstate.MaxMoves)
	default:
		replicas[slices.Index(replicas, m.From)] = m.To
		a.rules.Moves++
	}
	// The new record is not in the image yet.
	r.automatic = func(int32) (balancerstate.Move, bool) { return m, true }
	records := []record.Record{moveRecord(t.Name, p.ID, &m)}
	if rec := partitionChange(t.ID, p, movedTo(a.img, p, replicas), r); rec != nil {
		records = append(records, rec)
	}
	return records, nil
}

func (a *automatic) reorder(
	t *metadata.Topic, p *metadata.Partition, order []protocol.NodeID, reason balancerstate.Reason, r rules,
) ([]record.Record, error) {
	if obstacle := a.rules.CheckPartition(t, p, reason); obstacle != balancerstate.None {
		return nil, violationf("%s-%d %s.", t.Name, p.ID, obstacle)
	}
	if len(order) != len(p.Replicas) || !containsAll(order, p.Replicas) {
		return nil, invalidf("A new order must have the same replicas.")
	}
	want := targetOf(p)
	want.replicas, want.preferred = order, true
	if rec := partitionChange(t.ID, p, want, r); rec != nil {
		return []record.Record{rec}, nil
	}
	return nil, nil
}

// isLost reports whether the old replica of a repair has been down for the whole delay. Only the
// planner's present step says so, because that replica may have been in sync again since the move began.
func (t *target) isLost(p *metadata.Partition, m balancerstate.Move, r rules) bool {
	return r.isStep && !r.mayLead(m.From, t.directory(p, m.From)) && !slices.Contains(p.ISR, m.From)
}

// takeOver returns the record for an operator's reassignment of a partition that has a move's
// record, or nil. Without it, the balancer would undo the change, or take it for its own.
func takeOver(img *metadata.Image, topic string, partition int32) record.Record {
	t, _ := img.Topic(topic)
	m, recorded := balancerstate.Recorded(img, t, partition)
	if !recorded || m.TakenOver {
		return nil
	}
	m.TakenOver = true
	rec := moveRecord(topic, partition, &m)
	explain(rec, "an operator takes over from the balancer")
	return rec
}
