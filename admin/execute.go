package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/protocol"
)

// Execution says how a plan is carried out.
type Execution struct {
	// Throttle limits each broker's traffic for new replicas, in bytes per second and
	// direction. With 0, no throttle is set or removed.
	Throttle int64
	// OnProgress, if set, is called about twice a second.
	OnProgress func(Progress)
	// RemoveVoters also removes the votes that the plan marks, and the controller registrations
	// of the leaving brokers that are down. A caller that manages the voters itself leaves it unset.
	RemoveVoters bool
}

// Progress is how far a plan has come.
type Progress struct {
	Moves int   // that are complete
	Bytes int64 // of the plan's bytes
	// Waiting says what holds up the rest, if that is known.
	Waiting string
}

// Outcome is the result of a plan that was carried out.
type Outcome struct {
	// Unregistered are the leaving brokers that were down, and are now gone. Running are
	// those that are empty, and can be stopped.
	Unregistered []int32 `json:"unregistered"`
	Running      []int32 `json:"running"`
	// RemovedVoters are those of the unregistered brokers that have lost their vote.
	RemovedVoters []int32 `json:"removedVoters"`
	// Warnings are steps that failed, or were left out, without harm to the data.
	Warnings []string `json:"warnings"`
}

const progressInterval = 500 * time.Millisecond

// movesPerWave limits the reassignments that run at once. A topic's list of throttled
// replicas must fit a config value of 32,767 bytes.
const movesPerWave = 500

// Execute starts a plan's reassignments, waits for them, elects the preferred leaders and
// removes the throttle. It then moves replicas into the log directories that the plan names.
// The client's timeout applies to each step, not to the wait.
//
// If ctx ends, the reassignments go on under their throttle. Executing a new plan then
// completes the rest.
func (c *Client) Execute(ctx context.Context, plan *Plan, how Execution) (*Outcome, error) {
	out := &Outcome{Unregistered: []int32{}, Running: []int32{}, RemovedVoters: []int32{}, Warnings: []string{}}
	if err := c.cordonLeaving(ctx, plan, out); err != nil {
		return nil, err
	}
	c.announceDirs(ctx, plan)
	moves := slices.Clone(plan.Moves)
	slices.SortStableFunc(moves, func(a, b Move) int { return boolInt(b.InProgress) - boolInt(a.InProgress) })
	var done Progress
	for wave := range slices.Chunk(moves, movesPerWave) {
		err := c.run(ctx, func(ctx context.Context) error { return c.start(ctx, moves[:done.Moves], wave, how.Throttle) })
		if err == nil {
			done, err = c.await(ctx, wave, done, how.OnProgress)
		}
		if err != nil {
			return nil, fmt.Errorf("%w\nReassignments that have started continue. Run the command again to complete the plan and remove the throttle", err)
		}
	}
	if err := c.run(ctx, func(ctx context.Context) error { return c.complete(ctx, plan, how, out) }); err != nil {
		return out, err
	}
	if err := c.settleDirs(ctx, plan, done, how.OnProgress); err != nil {
		return out, fmt.Errorf("%w\nThe reassignments are complete. Run the command again to move the replicas into their log directories", err)
	}
	return out, nil
}

// cordonLeaving cordons the running brokers that a plan decommissions. Older clusters cannot do that,
// which is harmless unless the balancer would fill such a broker again.
func (c *Client) cordonLeaving(ctx context.Context, plan *Plan, out *Outcome) error {
	for _, b := range plan.Brokers {
		if !b.Accepts || !slices.Contains(plan.Leaving, b.ID) {
			continue
		}
		failure := c.cordon(ctx, b.ID)
		if failure == nil {
			continue
		}
		status, err := c.BalancerStatus(ctx)
		if err := checkNotRefilled(status, err); err != nil {
			return fmt.Errorf("broker %d cannot be cordoned (%w), %w", b.ID, failure, err)
		}
		out.Warnings = append(out.Warnings, fmt.Sprintf("broker %d may get new replicas until it is unregistered, because cordoning failed: %v", b.ID, failure))
		if err == nil && status.Mode == string(balancerstate.Full) {
			out.Warnings = append(out.Warnings, fmt.Sprintf("stop broker %d before the balancer's pause ends at %s, or the balancer will fill it again",
				b.ID, grammar.FormatTime(status.PausedUntilMs)))
		}
	}
	return nil
}

// checkNotRefilled returns an error unless the balancer is known to leave an empty broker empty.
func checkNotRefilled(status *BalancerStatus, err error) error {
	switch {
	case errors.Is(err, errNoBalancer):
		return nil
	case err != nil:
		return fmt.Errorf("and the balancer might fill it again, but its status is unavailable: %w\n"+
			"Run the command again when klamm cluster balancer status responds", err)
	case status.Mode == string(balancerstate.Full) && status.PausedUntilMs == 0:
		return errors.New("so the balancer would fill it again\n" +
			"Pause the balancer with klamm cluster balancer pause until the broker has stopped, and run the command again")
	}
	return nil
}

// start throttles and starts the moves, unless their partitions have changed, or somebody has
// cancelled one of the earlier moves.
func (c *Client) start(ctx context.Context, earlier, moves []Move, rate int64) error {
	l, err := c.stableLayout(ctx)
	if err == nil {
		err = l.checkArrived(earlier)
	}
	if err != nil {
		return err
	}
	for _, m := range moves {
		if now := l.replicas(m.key()); !slices.Equal(now, m.base) {
			return fmt.Errorf("the replicas of %s changed from %v to %v after the plan was made", m.key(), m.base, now)
		}
	}
	// Moves that copy nothing must not change the rate of other reassignments.
	if rate > 0 && slices.ContainsFunc(moves, func(m Move) bool { return len(m.Added()) > 0 }) {
		if err := c.setThrottle(ctx, l, moves, rate); err != nil {
			return err
		}
	}
	return c.reassign(ctx, l, moves)
}

// takesOver reports whether a plan that covers a partition takes its move from the balancer, which could
// otherwise cancel it. A move that has its copy stays, because only the balancer waits for the other replicas.
func (l *layout) takesOver(key topicIndex) bool {
	m := l.moving[key]
	return m.Balancer != nil && len(idsWithout(m.To, slices.Concat(m.From, l.isr[key]))) > 0
}

func (c *Client) reassign(ctx context.Context, l *layout, moves []Move) error {
	var moved, resized kadm.AlterPartitionAssignmentsReq
	for _, m := range moves {
		if len(m.To) != len(m.base) {
			resized.Assign(m.Topic, m.Partition, m.To)
		} else if !slices.Equal(m.To, m.base) || l.takesOver(m.key()) {
			moved.Assign(m.Topic, m.Partition, m.To)
		}
	}
	if err := c.alterAssignments(kadm.ForbidAlterRf(ctx), moved); err != nil {
		return err
	}
	return c.alterAssignments(ctx, resized)
}

func (c *Client) alterAssignments(ctx context.Context, req kadm.AlterPartitionAssignmentsReq) error {
	results, err := c.adm.AlterPartitionAssignments(ctx, req)
	for _, r := range results.Sorted() {
		err = cmp.Or(err, about("partition", topicIndex{r.Topic, r.Partition}.String(), convert(r.Err, r.ErrMessage)))
	}
	return convert(err, "")
}

// checkArrived fails if one of the moves has ended elsewhere than at its target.
func (l *layout) checkArrived(moves []Move) error {
	for _, m := range moves {
		if now := l.replicas(m.key()); now != nil && !slices.Equal(now, m.To) {
			return fmt.Errorf("%s is on brokers %v, not %v: its reassignment was cancelled or replaced", m.key(), now, m.To)
		}
	}
	return nil
}

// await returns once none of the moves is in progress, and adds them to done. It outlasts an outage.
func (c *Client) await(ctx context.Context, moves []Move, done Progress, report func(Progress)) (Progress, error) {
	for progress := done; ; {
		status, err := c.Reassignments(ctx)
		if isFinal(err) {
			return done, err
		}
		if err == nil {
			progress = done.add(moves, status)
		} else {
			progress.Waiting = err.Error()
		}
		if report != nil && ctx.Err() == nil {
			report(progress)
		}
		if progress.Moves == done.Moves+len(moves) {
			return progress, nil
		}
		if !wait.Sleep(ctx, progressInterval) {
			return done, errors.New("interrupted")
		}
	}
}

// add returns the progress with that of further moves.
func (progress Progress) add(moves []Move, status *Reassignments) Progress {
	ongoing := make(map[topicIndex]Reassignment)
	for _, r := range status.Partitions {
		ongoing[r.key] = r
	}
	for _, m := range moves {
		r, ok := ongoing[m.key()]
		if !ok {
			progress.Moves++
			progress.Bytes += m.BytesToCopy()
			continue
		}
		kept := idsWithout(r.To, idsWithout(r.To, r.From))
		needsAll := len(r.To) < len(r.From) || r.Balancer != nil
		if behind := idsWithout(kept, r.isr); needsAll && len(behind) > 0 {
			progress.Waiting = fmt.Sprintf("%s waits for broker %d, which keeps its replica and is not in sync", r.key, behind[0])
			if r.Balancer != nil && r.Balancer.Reason == string(balancerstate.Repair) {
				progress.Waiting += ", or for the balancer to confirm that the old replica is lost"
			}
		}
		if r.Leader < 0 {
			progress.Waiting = fmt.Sprintf("%s has no leader", r.key)
		}
		for _, replica := range r.Copies {
			progress.Bytes += max(0, min(replica.Bytes, m.Bytes))
			if replica.Down {
				progress.Waiting = fmt.Sprintf("broker %d is down", replica.Broker)
			}
		}
	}
	return progress
}

func (c *Client) complete(ctx context.Context, plan *Plan, how Execution, out *Outcome) error {
	l, err := c.stableLayout(ctx)
	if err != nil {
		return err
	}
	switch {
	case how.Throttle == 0:
	case slices.ContainsFunc(slices.Collect(maps.Values(l.moving)), Reassignment.needsThrottle):
		out.Warnings = append(out.Warnings, "other reassignments are in progress, so the throttle stays; run the command again to remove it")
	default:
		if err := c.removeThrottle(ctx, l); err != nil {
			return fmt.Errorf("remove the throttle: %w", err)
		}
	}
	if err := l.checkArrived(plan.Moves); err != nil {
		return fmt.Errorf("%w; run the command again if you still want the move", err)
	}
	if err := c.electAfter(ctx, l, plan); err != nil {
		out.Warnings = append(out.Warnings, fmt.Sprint("not all preferred leaders were elected: ", err))
	}
	return c.retire(ctx, l, plan, how, out)
}

// retire checks that the leaving brokers are empty, and unregisters those that are down.
func (c *Client) retire(ctx context.Context, l *layout, plan *Plan, how Execution, out *Outcome) error {
	for _, id := range plan.Leaving {
		for _, p := range l.partitions {
			if key := (topicIndex{p.Topic, p.Index}); slices.Contains(p.Replicas, id) || slices.Contains(l.moving[key].From, id) {
				return fmt.Errorf("broker %d got a replica of %s after the plan was made; run the command again", id, key)
			}
		}
		if l.isUp(id) {
			out.Running = append(out.Running, id)
			continue
		}
		// The vote goes first: once the broker is unregistered, no further plan can name it.
		if how.RemoveVoters {
			if err := c.retireController(ctx, plan, id, out); err != nil {
				return fmt.Errorf("remove the vote of node %d: %w", id, err)
			}
		}
		resp, err := (&kmsg.UnregisterBrokerRequest{BrokerID: id}).RequestWith(ctx, c.kgo)
		if err == nil && protocol.Error(resp.ErrorCode) != protocol.ErrBrokerIDNotRegistered {
			err = refusal(protocol.Error(resp.ErrorCode), resp.ErrorMessage)
		}
		if err != nil {
			return fmt.Errorf("unregister broker %d: %w", id, err)
		}
		out.Unregistered = append(out.Unregistered, id)
	}
	return nil
}
