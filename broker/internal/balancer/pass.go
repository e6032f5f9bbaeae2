package balancer

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/cluster/balance"
	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// The planner's waits, in intervals. The comments give them at the default of 30 s.
const (
	// troubleIntervals is how long the target of a move may be down or short of space: five minutes.
	troubleIntervals = 10
	// calmIntervals is how long all brokers must run before a plan, how long a move may make no progress,
	// and how long replaced logs get to disappear before the next plan: ten minutes.
	calmIntervals = 20
	// restIntervals is the time between two plans that even out the cluster, and how long the balancer
	// keeps out of an operator's way: an hour.
	restIntervals = 120
)

const (
	// waveBytes limits what one broker has yet to copy, unless that is a single replica.
	waveBytes = 5 << 30
	// roomyShare says that a relief frees 1/roomyShare of a volume, and that a target keeps as much free.
	// The distance from balance.ShortShare keeps replicas from moving back and forth.
	roomyShare = 5
)

// leastStall is the shortest time without progress that stalls a move, however short the interval is.
// A replication throttle holds a copy back for up to its quota window, which is 11 s by default.
const leastStall = 30 * time.Second

// The obstacles that only the brokers' responses show.
const (
	isDamaged    balancerstate.Obstacle = "has a damaged replica; see klamm cluster health"
	hasLoss      balancerstate.Obstacle = "has lost records; see klamm partition losses"
	isUnreported balancerstate.Obstacle = "has a replica on a running broker that does not respond"
	noTarget     balancerstate.Obstacle = "has no other broker that can take a replica; start, add or uncordon a broker, or replace a failed disk"
	noRoom       balancerstate.Obstacle = "has no other broker that has room for it; add a broker or a disk, or free some space"
	silentTarget balancerstate.Obstacle = "can move only to a broker that does not report its disks; see klamm cluster health"
	losesRack    balancerstate.Obstacle = "would be spread over the racks less evenly; add a broker with room to the same rack"
)

// planner holds what outlasts a pass. It belongs to one goroutine.
type planner struct {
	// offline times the replicas that are down on running brokers.
	offline timers[replicaName]
	// These time the moves whose targets are down or short of space, those that wait for the replicas
	// that stay, and those that operators have taken over.
	troubled, waiting, takenOver timers[replicaName]
	// progress is the least that each new replica has lacked, and since when.
	progress map[replicaName]lag
	// wideOutage is when a pass last found one.
	wideOutage time.Time
	plan       plan
}

// replicaName names one replica of a partition.
type replicaName struct {
	topic     protocol.UUID
	partition int32
	broker    protocol.NodeID
}

// partition is one in the image.
type partition struct {
	topic *metadata.Topic
	*metadata.Partition
}

func (p partition) name() protocol.TopicPartition {
	return protocol.TopicPartition{Topic: p.topic.Name, Partition: p.ID}
}

func (p partition) replica(id protocol.NodeID) replicaName { return replicaName{p.topic.ID, p.ID, id} }

// step is a request for one partition.
type step struct {
	protocol.TopicPartition
	balancerstate.Step
	order []protocol.NodeID // of a Reorder
	// isStart is set for a Replace that begins a move, which copies bytes.
	isStart bool
	bytes   int64
}

// view is what a pass knows.
type view struct {
	img      *metadata.Image
	settings balancerstate.Settings
	history  history
	// now is from the wait.Clock, and nowMs from the wall clock.
	now   time.Time
	nowMs int64
	// isAsked is set if a client waits for the report.
	isAsked bool
	// survey asks the brokers.
	survey func(withSizes bool) *survey
}

func (v *view) intervals(count int) time.Duration { return time.Duration(count) * v.settings.Interval }

// stallsAfter returns how long a move may make no progress.
func (v *view) stallsAfter() time.Duration { return max(v.intervals(calmIntervals), leastStall) }

// pass is one decision of the planner.
type pass struct {
	*planner
	view
	rules *balancerstate.Rules
	disks *survey
	// pending is what each broker has yet to copy for all reassignments, and incoming counts those.
	pending  map[protocol.NodeID]int64
	incoming map[protocol.NodeID]int
	// room holds each broker's open log directories, as they will be after those copies.
	room map[protocol.NodeID][]balance.Disk
	// moves counts the automatic moves in progress and the steps that change a partition.
	moves int
	// ended are the records of the moves that are no longer the balancer's.
	ended []balancerstate.Entry
	// copying holds each partition that is moving, and whether its move makes progress.
	copying map[protocol.TopicPartition]bool

	// copies holds the log directories of the moves that start, for the brokers that have several.
	copies map[protocol.NodeID]balancerstate.Copies
	steps  []step
	report balancerstate.Report
	// isBusy is set if more steps will soon be possible.
	isBusy bool
}

// decide returns the next steps and the report. It does no I/O, apart from calling view.survey.
func (pl *planner) decide(v view) *pass {
	p := &pass{planner: pl, view: v, rules: balancerstate.NewRules(v.img, v.settings)}
	p.report = balancerstate.Report{Mode: v.settings.Mode, Notes: []string{}, Work: []balancerstate.Work{}}
	if v.nowMs < v.settings.PausedUntilMs {
		p.report.PausedUntilMs = v.settings.PausedUntilMs
	}
	p.moves = p.rules.Moves
	p.copies = make(map[protocol.NodeID]balancerstate.Copies)
	p.offline.begin()
	p.troubled.begin()
	p.waiting.begin()
	p.takenOver.begin()
	if p.rules.WideOutage {
		p.wideOutage = v.now
	}
	p.noteBrokers()
	p.supervise()
	if p.repair() {
		p.plan.discard()
	} else {
		p.followPlan()
	}
	p.forget()
	p.finishReport()
	return p
}

// mayStart reports whether the steps for a reason are sent. Otherwise they are only reported.
func (p *pass) mayStart(reason balancerstate.Reason) bool {
	return p.settings.Mode.Allows(reason) && p.report.PausedUntilMs == 0
}

// ask makes sure that the pass has a survey.
func (p *pass) ask(withSizes bool) {
	if p.disks != nil && (p.disks.hasSizes || !withSizes) {
		return
	}
	p.disks, p.pending, p.incoming = p.survey(withSizes), make(map[protocol.NodeID]int64), make(map[protocol.NodeID]int)
	p.room = make(map[protocol.NodeID][]balance.Disk)
	for id, d := range p.disks.brokers {
		p.room[id] = slices.Clone(d.open)
	}
	if !withSizes {
		return
	}
	for part := range p.partitions {
		for _, id := range part.AddingReplicas {
			if !slices.Contains(part.ISR, id) {
				p.reserve(part, id)
			}
		}
	}
}

// partitions yields all partitions, in a fixed order.
func (p *pass) partitions(yield func(partition) bool) {
	for t := range p.img.Topics() {
		for state := range t.Partitions() {
			if !yield(partition{t, state}) {
				return
			}
		}
	}
}

func (p *pass) size(part partition) int64 { return p.disks.size(part.name(), part.Partition) }

// lacking returns the bytes that a new replica has yet to copy.
func (p *pass) lacking(part partition, id protocol.NodeID) int64 {
	return p.size(part) - p.disks.sizeOn(id, part.name())
}

// accepts reports whether a broker can get replicas, and has said so itself.
func (p *pass) accepts(id protocol.NodeID) bool {
	d := p.disks.brokers[id]
	return d != nil && len(d.open) > 0 && balancerstate.Accepts(p.img, id)
}

// space returns a broker's room after the moves so far, or nil if it is unknown.
func (p *pass) space(id protocol.NodeID) *balance.Space {
	return balance.SpaceOf(p.room[id], roomyShare)
}

// hasRoom reports whether a move may copy bytes to a broker. Only a repair may leave it short of space.
func (p *pass) hasRoom(id protocol.NodeID, bytes int64, reason balancerstate.Reason) bool {
	short, full := p.space(id).Exceeds(bytes, 0)
	return !full && (!short || reason == balancerstate.Repair)
}

// fitsWave reports whether a move can start now, or must wait for others to end.
func (p *pass) fitsWave(to protocol.NodeID, bytes int64) bool {
	return p.moves < balancerstate.MaxMoves && (p.incoming[to] == 0 || p.pending[to]+bytes <= waveBytes)
}

// check adds what the brokers have reported to the rules of the image.
func (p *pass) check(part partition, reason balancerstate.Reason) balancerstate.Obstacle {
	if obstacle := p.rules.CheckPartition(part.topic, part.Partition, reason); obstacle != balancerstate.None {
		return obstacle
	}
	return p.checkReports(part, reason)
}

// checkReports returns the obstacle that the brokers' responses show.
func (p *pass) checkReports(part partition, reason balancerstate.Reason) balancerstate.Obstacle {
	switch {
	case slices.ContainsFunc(part.Replicas, func(id protocol.NodeID) bool { return p.disks.failures[id] != nil }):
		return isUnreported
	case p.disks.damaged[part.name()]:
		// Even a replica that is down may have the only intact copy of those records.
		return isDamaged
	case p.disks.lost[part.name()] && reason != balancerstate.Repair:
		return hasLoss
	case reason == balancerstate.Relief && slices.ContainsFunc(part.Replicas, func(id protocol.NodeID) bool { return p.hasFailed(part, id) }):
		return balancerstate.HasWithdrawn
	}
	return balancerstate.None
}

// hasFailed reports whether a replica is down for another cause than a lack of space.
func (p *pass) hasFailed(part partition, id protocol.NodeID) bool {
	dir, _ := p.disks.dirOf(id, part.name())
	return balancerstate.IsDown(p.img, part.Partition, id) && !isShort(dir)
}

// whyNoTarget says why package balance has found no broker for a replica.
func (p *pass) whyNoTarget(part partition) balancerstate.Obstacle {
	obstacle := noTarget
	for b := range p.img.Brokers() {
		switch {
		case slices.Contains(part.Replicas, b.ID):
		case p.disks.failures[b.ID] != nil && balancerstate.Accepts(p.img, b.ID):
			return silentTarget
		case p.accepts(b.ID):
			obstacle = noRoom
		}
	}
	return obstacle
}

// send adds a step for a partition.
func (p *pass) send(part partition, action balancerstate.Action, m balancerstate.Move, cause string) *step {
	m.TopicID = part.topic.ID.String()
	p.steps = append(p.steps, step{TopicPartition: part.name(), Step: balancerstate.Step{
		Action: action, Move: m, Epoch: part.PartitionEpoch, ControllerEpoch: p.img.Epoch(), NowMs: p.nowMs, Cause: cause,
	}})
	return &p.steps[len(p.steps)-1]
}

// start begins a move if the mode and the wave allow it, reports it, and returns whether it has begun.
// If earlier moves of this pass have taken the room, the next pass chooses another target.
func (p *pass) start(part partition, m balancerstate.Move, cause string) bool {
	bytes := p.size(part)
	if !p.mayStart(m.Reason) || !p.fitsWave(m.To, bytes) || !p.hasRoom(m.To, bytes, m.Reason) {
		p.addWork(balancerstate.Work{Reason: m.Reason, State: balancerstate.Planned, Partitions: 1, Bytes: bytes})
		p.isBusy = p.isBusy || p.mayStart(m.Reason)
		return false
	}
	sent := p.send(part, balancerstate.Replace, m, cause)
	sent.isStart, sent.bytes = true, bytes
	p.addCopy(part, m.To)
	p.moves++
	p.isBusy, p.plan.lastMove = true, p.now
	p.addWork(balancerstate.Work{Reason: m.Reason, State: balancerstate.Copying, Partitions: 1, Bytes: bytes})
	return true
}

// layout returns the input of package balance, and the partitions in the same order. A reassignment counts as ended.
func (p *pass) layout(pinned func(partition) bool) (brokers []balance.Broker, placed []balance.Partition, parts []partition) {
	ids := slices.Clone(p.rules.Holders)
	for b := range p.img.Brokers() {
		ids = append(ids, b.ID)
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		b, _ := p.img.Broker(id)
		brokers = append(brokers, balance.Broker{ID: int32(id), Rack: p.rack(id), Accepts: p.accepts(id), Leaving: !isUp(b), Space: p.space(id)})
	}
	for part := range p.partitions {
		replicas := slices.DeleteFunc(protocol.Int32s(part.Replicas), func(id int32) bool { return slices.Contains(part.RemovingReplicas, protocol.NodeID(id)) })
		placed = append(placed, balance.Partition{Topic: part.topic.Name, Index: part.ID, Replicas: replicas, Bytes: p.size(part), Pinned: pinned(part)})
		parts = append(parts, part)
	}
	return brokers, placed, parts
}

func (p *pass) rack(id protocol.NodeID) string {
	if b, ok := p.img.Broker(id); ok && b.Rack != nil {
		return *b.Rack
	}
	return ""
}

// addWork adds to the entry with the same reason, state and explanation. The first partition names it.
func (p *pass) addWork(w balancerstate.Work) {
	for i := range p.report.Work {
		if known := &p.report.Work[i]; known.Reason == w.Reason && known.State == w.State && known.Why == w.Why {
			known.Partitions, known.Bytes = known.Partitions+w.Partitions, known.Bytes+w.Bytes
			return
		}
	}
	p.report.Work = append(p.report.Work, w)
}

// hold reports a partition that an obstacle keeps from moving.
func (p *pass) hold(part partition, reason balancerstate.Reason, obstacle balancerstate.Obstacle) {
	state := balancerstate.Blocked
	if obstacle == balancerstate.Excluded || obstacle == balancerstate.TakenOver {
		state = balancerstate.Waiting // the operator has chosen this
	}
	p.addWork(balancerstate.Work{
		Reason: reason, State: state, Partitions: 1, Bytes: p.size(part), Why: string(obstacle), Topic: part.topic.Name, Partition: part.ID,
	})
}

// await reports a partition whose move has nothing left to copy, and waits for something that ends by itself.
func (p *pass) await(part partition, reason balancerstate.Reason, obstacle balancerstate.Obstacle) {
	p.addWork(balancerstate.Work{Reason: reason, State: balancerstate.Waiting, Partitions: 1, Why: string(obstacle), Topic: part.topic.Name, Partition: part.ID})
}

func (p *pass) noteBrokers() {
	for _, id := range p.rules.Holders {
		if b, _ := p.img.Broker(id); !isUp(b) {
			p.report.Notes = append(p.report.Notes, fmt.Sprintf("Broker %d has been down for %s.", id, roughly(p.now.Sub(p.history.since(id)))))
		}
	}
}

// finishReport sorts the work, and estimates how long each reason's copies take if they spread like those in progress.
func (p *pass) finishReport() {
	states := []balancerstate.State{balancerstate.Copying, balancerstate.Planned, balancerstate.Waiting, balancerstate.Blocked}
	slices.SortStableFunc(p.report.Work, func(a, b balancerstate.Work) int {
		return cmp.Or(cmp.Compare(slices.Index(balancerstate.Reasons(), a.Reason), slices.Index(balancerstate.Reasons(), b.Reason)),
			cmp.Compare(slices.Index(states, a.State), slices.Index(states, b.State)))
	})
	rate := p.noteRate()
	for i := range p.report.Work {
		if w := &p.report.Work[i]; w.State == balancerstate.Copying {
			bytes := w.Bytes
			if next := p.report.Work[i+1:]; len(next) > 0 && next[0].Reason == w.Reason && next[0].State == balancerstate.Planned {
				bytes += next[0].Bytes
			}
			w.LeftMs = int64(1000 * float64(bytes) / float64(rate) / float64(max(1, len(p.incoming))))
		}
	}
}

// noteRate returns the lowest rate of a move in progress, and adds a note if an operator's throttle sets it.
func (p *pass) noteRate() int64 {
	lowest, slowest := p.settings.BytesPerSecond, protocol.NoNode
	known := make(map[protocol.NodeID]Rates)
	ratesOf := func(id protocol.NodeID) Rates {
		if _, ok := known[id]; !ok {
			known[id] = operatorRates(p.img, id).SharedWith(p.settings.BytesPerSecond, p.img, id)
		}
		return known[id]
	}
	for _, e := range balancerstate.Entries(p.img) {
		if e.State == nil || e.State.Leader == protocol.NoNode {
			continue
		}
		if rate := ratesOf(e.State.Leader).Leader; rate < lowest {
			lowest, slowest = rate, e.State.Leader
		}
		if rate := ratesOf(e.To).Follower; rate < lowest {
			lowest, slowest = rate, e.To
		}
	}
	if slowest != protocol.NoNode {
		p.report.Notes = append(p.report.Notes, fmt.Sprintf(
			"A replication throttle limits broker %d to %s/s; see klamm partition reassign status.", slowest, grammar.FormatSize(lowest)))
	}
	return max(1, lowest)
}

// roughly formats a duration in whole seconds, or in whole minutes from the first minute on.
func roughly(d time.Duration) string {
	unit := time.Second
	if d >= time.Minute {
		unit = time.Minute
	}
	return cmp.Or(grammar.FormatMs(d.Truncate(unit).Milliseconds()), "0s")
}
