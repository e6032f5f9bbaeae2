package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// The controllers are the nodes 1 to 3, and the first of a partition's replicas leads it.
const (
	newBroker   = 7
	spareBroker = 8 // takes the place of newBroker if that is gone for ever
)

// moveProcedure replaces the replica on broker old by one on newBroker.
type moveProcedure struct {
	name     string
	replicas []int32
	old      int32
	// decommissions is set if the old broker is then stopped and unregistered.
	decommissions bool
}

var moveProcedures = []moveProcedure{
	{"follower", []int32{4, 5, 6}, 6, false},
	{"only-replica", []int32{4}, 4, false},
	{"decommission", []int32{4, 5, 6}, 4, true},
}

// moveStep is a state that a procedure passes. begin, unless nil, is the operator's action before it.
type moveStep struct {
	name    string
	begin   func(*moveRun)
	reached func(*moveRun) bool
}

var reassignmentSteps = []moveStep{
	{"requested", (*moveRun).reassign, func(r *moveRun) bool { return r.seen[kmsg.Envelope] }},
	{"started", nil, func(r *moveRun) bool { return slices.Contains(r.assigned(), newBroker) }},
	{"log-created", nil, func(r *moveRun) bool { return r.leo(newBroker) >= 0 }},
	{"copied", nil, func(r *moveRun) bool { return r.leo(newBroker) >= int64(len(r.acked)) }},
	{"proposed", nil, func(r *moveRun) bool { return r.seen[kmsg.AlterPartition] }},
	{"completed", nil, func(r *moveRun) bool { return !slices.Contains(r.assigned(), r.old) }},
	{"old-log-deleted", nil, func(r *moveRun) bool { return !r.hasDirectory(r.oldNode()) }},
}

var decommissionSteps = []moveStep{
	{"stopped", func(r *moveRun) { r.oldNode().shutDown() }, func(r *moveRun) bool { return r.oldNode().dead() }},
	{"unregistering", (*moveRun).unregister, func(r *moveRun) bool { return r.seen[kmsg.Envelope] }},
	{"unregistered", nil, func(r *moveRun) bool { return !r.oldIsRegistered() }},
}

func (p moveProcedure) steps() []moveStep {
	if p.decommissions {
		return slices.Concat(reassignmentSteps, decommissionSteps)
	}
	return reassignmentSteps
}

// moveFault stops one node at one step.
type moveFault struct {
	step        int
	victim, how string
}

func (p moveProcedure) faults() (all []moveFault) {
	for step := range p.steps() {
		for _, victim := range []string{"old", "new", "leader", "controller"} {
			for _, how := range []string{"clean", "power cut", "for ever"} {
				single := len(p.replicas) == 1
				switch {
				case single && victim == "leader": // it is the old or the new replica
				case single && how == "for ever" && victim != "controller": // it may have the only copy
				default:
					all = append(all, moveFault{step, victim, how})
				}
			}
		}
	}
	return all
}

// TestEveryStepOfAMove stops each involved node at each step of a reassignment and a decommission.
// The cluster must keep a controller and its records, and the operator must be able to finish by
// repeating the requests.
func TestEveryStepOfAMove(t *testing.T) {
	var seed uint64
	for _, p := range moveProcedures {
		for _, f := range p.faults() {
			if seed++; withRaceDetector && seed%17 != 0 {
				continue
			}
			t.Run(fmt.Sprintf("%s,%s,%s,%s", p.name, p.steps()[f.step].name, f.victim, f.how), func(t *testing.T) {
				inBubble(t, seed, func(d *driver) { newMoveRun(d, p, seed).play(f) })
			})
		}
	}
}

// moveRun is one procedure with one fault.
type moveRun struct {
	*script
	moveProcedure
	added int32
	// seen holds the requests that were sent to a controller since the operator's last action.
	seen map[kmsg.Key]bool
}

func newMoveRun(d *driver, p moveProcedure, seed uint64) *moveRun {
	m := mix{brokers: 5, controllers: 3, evidence: true, diskFaults: true}
	s := &script{world: d.addWorld(seed, m), topic: "moved"}
	return &moveRun{script: s, moveProcedure: p, added: newBroker, seen: map[kmsg.Key]bool{}}
}

func (r *moveRun) play(f moveFault) {
	defer r.end()
	if r.prepare(); r.failure() != "" {
		return
	}
	r.net.gate = func(m *message) bool {
		if m.kind == "request" && m.conn.kind == protocol.ControllerListener {
			r.seen[kmsg.Key(m.key)] = true
		}
		return false
	}
	for _, step := range r.steps()[:f.step+1] {
		if step.begin != nil {
			clear(r.seen)
			step.begin(r)
		}
		r.until(step.name, func() bool { return step.reached(r) })
	}
	if r.failure() != "" {
		return
	}
	r.inflict(f)
	r.finish()
	r.checkRecords()
}

// prepare creates the topic, and writes records that a clean restart of its brokers then syncs.
func (r *moveRun) prepare() {
	for _, n := range r.nodes {
		r.after(r.between(0, 50*time.Millisecond), "", n.start)
	}
	r.startQuorum()
	serve := func() bool {
		return !slices.ContainsFunc(r.brokers(), func(n *node) bool { return n.listens(protocol.BrokerListener) == 0 })
	}
	inSync := func() bool { _, p := r.partition(); return r.leading() != nil && len(p.ISR) == len(p.Replicas) }
	r.until("the brokers serve", serve)
	r.load.ask(r.node(spareBroker), &kmsg.CreateTopicsRequest{TimeoutMillis: 5000, Topics: []kmsg.CreateTopicsRequestTopic{{
		Topic: r.topic, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: r.replicas}},
		Configs:           []kmsg.CreateTopicsRequestTopicConfig{{Name: "min.insync.replicas", Value: new("2")}, {Name: segmentBytesKey, Value: r.segmentBytes(r.topic)}},
	}}}, nil)
	r.until("there is a leader", inSync)
	for i := range 5 {
		r.write(fmt.Sprint("before-", i))
	}
	first := r.node(protocol.NodeID(r.replicas[0]))
	r.stop(first, "clean")
	first.start()
	r.until("the replica is back", func() bool { return serve() && inSync() })
	if r.failure() == "" && r.leading() != first {
		r.load.elect(r.topic, 0, false)
		r.until("the first replica leads", func() bool { return r.leading() == first })
	}
}

func (r *moveRun) inflict(f moveFault) {
	_, p := r.partition()
	victim := map[string]*node{"old": r.oldNode(), "new": r.node(newBroker), "leader": r.node(p.Leader), "controller": r.activeController()}[f.victim]
	if victim == nil {
		r.failf("there is no %s to stop", f.victim)
		return
	}
	r.tracef("fault: node %d stops: %s", victim.id, f.how)
	retired := victim.dead()
	if f.how == "for ever" {
		victim.kill(nil)
		if victim.id == newBroker {
			r.added = spareBroker
		}
		return
	}
	r.stop(victim, f.how)
	if r.drive(r.between(0, 2*sessionTimeout), nil); !retired {
		victim.start()
	}
}

// finish is the operator who runs the command again.
func (r *moveRun) finish() {
	r.repeat("the reassignment is complete", r.reassign, func() bool { return slices.Equal(r.assigned(), r.target()) })
	if r.decommissions {
		r.stop(r.oldNode(), "clean")
		r.repeat("the broker is unregistered", r.unregister, func() bool { return !r.oldIsRegistered() })
	}
	r.until("there is a controller", func() bool { return r.activeController() != nil })
	r.write("after")
}

// checkRecords requires every acknowledged record on every running replica.
func (r *moveRun) checkRecords() {
	for _, id := range r.assigned() {
		n := r.node(protocol.NodeID(id))
		r.until(fmt.Sprintf("broker %d has all records", id), func() bool {
			content := r.content(n.id)
			return n.dead() || !slices.ContainsFunc(r.acked, func(value string) bool { return !strings.Contains(content, value+"/") })
		})
	}
	if old := r.oldNode(); !old.dead() {
		r.until("the old log is deleted or set aside", func() bool { return !r.hasDirectory(old) })
	}
}

func (r *moveRun) target() []int32 {
	target := slices.Clone(r.replicas)
	target[slices.Index(target, r.old)] = r.added
	return target
}

func (r *moveRun) assigned() []int32 {
	_, p := r.partition()
	return protocol.Int32s(p.Replicas)
}

func (r *moveRun) reassign() {
	t, p := r.partition()
	r.load.alterAssignmentsAt(r.node(spareBroker), target{t, p}, r.target())
}

func (r *moveRun) unregister() {
	r.load.ask(r.node(spareBroker), &kmsg.UnregisterBrokerRequest{BrokerID: r.old}, nil)
}

func (r *moveRun) oldNode() *node { return r.node(protocol.NodeID(r.old)) }

func (r *moveRun) oldIsRegistered() bool {
	_, ok := r.check.newestImage().Broker(r.oldNode().id)
	return ok
}

func (r *moveRun) hasDirectory(n *node) bool {
	_, err := n.fs.Stat(partitionDir(protocol.TopicPartition{Topic: r.topic}))
	return err == nil
}

func (r *moveRun) activeController() *node {
	for _, n := range r.controllers() {
		if l := n.running(); l != nil && l.member.Leads() {
			return n
		}
	}
	return nil
}
