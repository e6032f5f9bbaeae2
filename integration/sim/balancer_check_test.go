package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// This file checks invariants 21, 22 and 24. It follows the committed records, and uses none of the balancer's rules.

// moveCount names something without which runs with the balancer prove little.
type moveCount string

const (
	completedRepairs  moveCount = "completed repairs"
	completedOthers   moveCount = "completed moves of running replicas"
	completedReliefs  moveCount = "completed reliefs"
	movesToSmallDisks moveCount = "moves to a disk with a size"
	cancelledMoves    moveCount = "cancelled moves"
	convertedMoves    moveCount = "moves that became repairs"
	waitingMoves      moveCount = "moves that waited with the new replica in sync"
	takenOverMoves    moveCount = "moves that an operator took over"
	secondFailures    moveCount = "failures during a move"
	powerLosses       moveCount = "power losses after a move"
	lostForGood       moveCount = "brokers that never returned"
	lateReturns       moveCount = "brokers that returned after their repair"
)

var moveCounts = []moveCount{
	completedRepairs, completedOthers, completedReliefs, movesToSmallDisks, cancelledMoves, convertedMoves, waitingMoves,
	takenOverMoves, secondFailures, powerLosses, lostForGood, lateReturns,
}

func (c *counts) addMoves(what moveCount, n int) {
	if c.moves == nil {
		c.moves = map[moveCount]int{}
	}
	c.moves[what] += n
}

func (c *checks) noteMove(what moveCount) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.addMoves(what, 1)
}

func (c *checks) countOf(what moveCount) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.moves[what]
}

// balancing is what the checks remember of the balancer. checks.mu guards it.
type balancing struct {
	inProgress map[key]*automaticMove
	// fenced is since when each broker has been fenced or unregistered.
	fenced map[protocol.NodeID]time.Time
	// returned is when each broker was last unfenced.
	returned map[protocol.NodeID]time.Time
	// failed is when each replica first went down after it was last in sync. The controller can enforce
	// no more than that, because a return that leaves the ISR alone does not change the partition epoch.
	failed map[replicaKey]time.Time
	// lastStep is when the balancer last changed a partition.
	lastStep time.Time
	events   []moveEvent
	started  []startedMove
}

type replicaKey struct {
	key
	broker protocol.NodeID
}

// automaticMove is a reassignment that the balancer has started.
type automaticMove struct {
	inSyncAtStart       int
	hasWaited, isRelief bool
}

// moveEvent is the start or the completion of a move, and the replicas afterwards.
type moveEvent struct {
	completed bool
	replicas  []protocol.NodeID
}

func (c *checks) takeMoveEvents() []moveEvent {
	c.mu.Lock()
	defer c.mu.Unlock()
	events := c.balancing.events
	c.balancing.events = nil
	return events
}

// partitionStep is one record's change of a partition.
type partitionStep struct {
	key
	name, cause   string
	before, after *metadata.Partition
	// image is the metadata right after the record.
	image *metadata.Image
}

func (s partitionStep) String() string {
	return fmt.Sprintf("%s goes from (%s) to (%s), because of %q", s.name, brief(s.before), brief(s.after), s.cause)
}

// followMoves checks each record of a committed batch, which applies to base. The caller holds mu.
func (c *checks) followMoves(b batch.Batch, base *metadata.Image) error {
	var steps []partitionStep
	delta, img := metadata.NewDelta(base), base
	err := record.Each(b, func(e record.Entry) error {
		if e.Record == nil {
			return nil
		}
		if err := delta.Replay(e.Record); err != nil {
			return err
		}
		before := img
		img = delta.Apply(e.Offset, base.Epoch(), e.TimestampMs)
		if r, ok := e.Record.(*record.PartitionChange); ok {
			t, _ := before.TopicByID(r.TopicID)
			tp := protocol.TopicPartition{Topic: t.Name, Partition: r.PartitionID}
			s := partitionStep{key: key{t.ID, tp.Partition}, name: tp.String(), cause: r.Cause, image: img}
			s.before, _ = before.Partition(tp)
			s.after, _ = img.Partition(tp)
			steps = append(steps, s)
		}
		return nil
	})
	if err != nil {
		return err
	}
	for _, s := range steps {
		// One batch can hold both the start of a move and an operator's change of it.
		c.dropTakenOver(s.image)
		// A broker is fenced by the last record of a batch, after it has left its ISRs.
		c.checkMoveStep(s, img)
	}
	c.dropTakenOver(img)
	c.balancing.timeOutages(img)
	return nil
}

// dropTakenOver forgets the moves that are now an operator's, or whose topics are deleted.
func (c *checks) dropTakenOver(img *metadata.Image) {
	for k := range c.balancing.inProgress {
		if t, exists := img.TopicByID(k.topic); !exists {
			delete(c.balancing.inProgress, k)
		} else if m, _ := balancerstate.Recorded(img, t, k.partition); m.TakenOver {
			delete(c.balancing.inProgress, k)
			c.addMoves(takenOverMoves, 1)
		}
	}
}

func isFenced(img *metadata.Image, id protocol.NodeID) bool {
	b, registered := img.Broker(id)
	return !registered || b.Fenced
}

// isOffline reports whether a replica cannot lead.
func isOffline(img *metadata.Image, p *metadata.Partition, id protocol.NodeID) bool {
	b, _ := img.Broker(id)
	return isFenced(img, id) || b.InControlledShutdown || !clusterstate.IsDirOnline(img, id, p.Directories[slices.Index(p.Replicas, id)])
}

func (b *balancing) timeOutages(img *metadata.Image) {
	fenced, failed := map[protocol.NodeID]time.Time{}, map[replicaKey]time.Time{}
	for broker := range img.Brokers() {
		if broker.Fenced {
			fenced[broker.ID] = earliest(b.fenced[broker.ID], time.Now())
		}
	}
	for t := range img.Topics() {
		for p := range t.Partitions() {
			for _, id := range p.Replicas {
				r := replicaKey{key{t.ID, p.ID}, id}
				if isFenced(img, id) {
					fenced[id] = earliest(b.fenced[id], time.Now())
				}
				if isOffline(img, p, id) {
					failed[r] = earliest(b.failed[r], fenced[id], time.Now())
				} else if !slices.Contains(p.ISR, id) {
					failed[r] = b.failed[r]
				}
			}
		}
	}
	if b.returned == nil {
		b.returned = map[protocol.NodeID]time.Time{}
	}
	for id := range b.fenced {
		if fenced[id].IsZero() {
			b.returned[id] = time.Now()
		}
	}
	b.fenced, b.failed = fenced, failed
}

// balancerRequestTimeout is how long the balancer's request for a move may wait for the controller.
const balancerRequestTimeout = 10 * time.Second

// isRepair reports whether a new move replaces a replica that was offline when the balancer asked for the move.
func (b *balancing) isRepair(s partitionStep, img *metadata.Image) bool {
	replaced := s.after.RemovingReplicas[0]
	if isOffline(img, s.before, replaced) {
		return true
	}
	// The broker can be unfenced while the request waits for a commit, even in the same batch.
	hasJustReturned := !b.fenced[replaced].IsZero() || time.Since(b.returned[replaced]) < balancerRequestTimeout
	isStillOutOfSync := !b.failed[replicaKey{s.key, replaced}].IsZero()
	return hasJustReturned && isStillOutOfSync && strings.Contains(s.cause, " down for ")
}

// earliest ignores zero times.
func earliest(times ...time.Time) time.Time {
	return slices.MinFunc(slices.DeleteFunc(times, time.Time.IsZero), time.Time.Compare)
}

// checkMoveStep checks a step if it belongs to the balancer or to one of its moves. img is the image after the step's batch.
func (c *checks) checkMoveStep(s partitionStep, img *metadata.Image) {
	b := &c.balancing
	m, isOwn := b.inProgress[s.key], strings.HasPrefix(s.cause, "balancer: ")
	if isOwn {
		b.lastStep = time.Now()
		switch {
		case m == nil && clusterstate.IsReassigning(s.before):
			c.w.failf("the balancer changes an operator's reassignment: %s", s)
		case s.before.Leader == protocol.NoNode || s.after.Leader == protocol.NoNode || s.after.UncleanEpoch != s.before.UncleanEpoch:
			c.w.failf("the balancer touches a partition without a clean leader: %s", s)
		case m == nil && clusterstate.IsReassigning(s.after):
			m = &automaticMove{inSyncAtStart: len(s.before.ISR), isRelief: strings.Contains(s.cause, "short of space")}
			b.started = append(b.started, startedMove{s, b.isRepair(s, img)})
			b.inProgress[s.key], b.events = m, append(b.events, moveEvent{replicas: s.after.Replicas})
		case m != nil && !slices.Equal(removedBy(s), s.before.AddingReplicas):
			c.addMoves(convertedMoves, 1)
		}
	}
	if m == nil && !isOwn {
		return
	}
	factor := func(p *metadata.Partition) int { return len(p.Replicas) - len(p.AddingReplicas) }
	if factor(s.after) != factor(s.before) || len(s.after.AddingReplicas) != len(s.after.RemovingReplicas) {
		c.w.failf("invariant 21: the replication factor changes: %s", s)
	}
	removed := removedBy(s)
	switch {
	case len(removed) > 1 || len(removed) == 1 && m == nil:
		c.w.failf("invariant 22: replicas leave without a replacement: %s", s)
	case len(removed) == 1:
		c.checkEndOfMove(s, m, removed[0], img)
		delete(b.inProgress, s.key)
		b.lastStep = time.Now()
	case m != nil && !m.hasWaited && len(clusterstate.Without(s.after.AddingReplicas, s.after.ISR...)) == 0:
		m.hasWaited = true
		c.addMoves(waitingMoves, 1)
	}
}

func removedBy(s partitionStep) []protocol.NodeID {
	return clusterstate.Without(s.before.Replicas, s.after.Replicas...)
}

// checkEndOfMove checks a completion or a cancellation.
func (c *checks) checkEndOfMove(s partitionStep, m *automaticMove, removed protocol.NodeID, img *metadata.Image) {
	if slices.Contains(s.before.ISR, removed) && len(s.after.ISR) < min(len(s.before.ISR), m.inSyncAtStart) {
		c.w.failf("invariant 21: a move that began with %d replicas in sync lowers their number: %s", m.inSyncAtStart, s)
	}
	added := s.before.AddingReplicas[0]
	if removed == added {
		if slices.Contains(s.before.ISR, added) || slices.Contains(s.before.ELR, added) {
			c.w.failf("invariant 1: a cancellation removes a replica on which committed records rely: %s", s)
		}
		c.addMoves(cancelledMoves, 1)
		return
	}
	c.balancing.events = append(c.balancing.events, moveEvent{completed: true, replicas: s.after.Replicas})
	isDown := isOffline(img, s.before, removed)
	if isDown {
		c.addMoves(completedRepairs, 1)
	} else {
		c.addMoves(completedOthers, 1)
	}
	if m.isRelief {
		c.addMoves(completedReliefs, 1)
	}
	failed := c.balancing.failed[replicaKey{s.key, removed}]
	switch {
	case len(s.after.ISR) == len(s.after.Replicas):
	case !isDown || !slices.Contains(s.after.ISR, added):
		c.w.failf("invariant 22: a move ends before all other replicas are in sync: %s", s)
	case failed.IsZero() || time.Since(failed) < balancerstate.SettingsOf(img).ReplaceAfter:
		c.w.failf("invariant 22: a repair removes a replica that was in sync within the delay: %s", s)
	}
}

// quietIntervals outlasts the balancer's longest wait, of 120 intervals, and its next two checks.
const quietIntervals = 120 + 2*20

// awaitRest is invariant 24. The balancer must also remove the records of its moves.
func (w *world) awaitRest() {
	began, quiet := time.Now(), quietIntervals*balancerstate.SettingsOf(w.check.newestImage()).Interval
	isQuiet := func() bool {
		w.check.mu.Lock()
		defer w.check.mu.Unlock()
		return min(time.Since(began), time.Since(w.check.balancing.lastStep)) >= quiet
	}
	moves := func() []balancerstate.Entry { return balancerstate.Entries(w.check.newestImage()) }
	w.drive(5*time.Minute, func() bool { return isQuiet() && len(moves()) == 0 })
	if !isQuiet() || len(moves()) > 0 {
		w.failf("invariant 24: the balancer has not come to rest in five minutes; its moves are %+v", moves())
	}
}
