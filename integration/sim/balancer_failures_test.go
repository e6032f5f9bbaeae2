package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/protocol"
)

// The scripts' delay outlasts a session and a lagging replica's removal from the ISR.
var scriptedBalancer = balancerSettings{interval: 503 * time.Millisecond, replaceAfter: 8 * time.Second, bytesPerSecond: unthrottled}

// sharedRack makes the balancer move a follower to broker 5.
var sharedRack = map[protocol.NodeID]string{2: "a", 3: "b", 4: "b", 5: "c"}

// balancerScript has the replicas 2 (the leader), 3 and 4. The brokers from 5 on are spare.
type balancerScript struct{ *script }

var balancerFailures = []struct {
	name string
	mix  mix
	play func(*balancerScript)
}{
	{"lost-for-good", mix{brokers: 4}, (*balancerScript).loseForGood},
	{"return-during-repair", mix{brokers: 4}, (*balancerScript).returnDuringRepair},
	{"return-with-only-copy", mix{brokers: 4, diskFaults: true}, (*balancerScript).returnWithOnlyCopy},
	{"power-loss-after-repair", mix{brokers: 4, diskFaults: true}, (*balancerScript).losePowerAfterRepair},
	{"power-loss-after-move", mix{brokers: 4, diskFaults: true, racks: sharedRack}, (*balancerScript).losePowerAtCompletion},
	{"staying-replica-fails", mix{brokers: 4, racks: sharedRack}, (*balancerScript).loseStayingReplica},
	{"target-fails", mix{brokers: 4, racks: sharedRack}, (*balancerScript).loseTarget},
	{"eligible-target-fails", mix{brokers: 4, racks: sharedRack}, (*balancerScript).loseEligibleTarget},
	{"returned-replica-restarts", mix{brokers: 4}, (*balancerScript).restartReturnedReplica},
	{"returned-replica-fails-again", mix{brokers: 7}, (*balancerScript).loseReturnedReplica},
	{"repair-after-unclean-election", mix{brokers: 4, diskFaults: true}, (*balancerScript).repairAfterUncleanElection},
	{"full-replica-in-sync", mix{brokers: 4, diskFaults: true}, (*balancerScript).repairBesideFullDisk},
	{"relief-needs-room", mix{brokers: 5}, (*balancerScript).relieveDisk},
	{"repair-spares-the-reserve", mix{brokers: 4}, (*balancerScript).repairOntoShortDisk},
}

// TestBalancerFailures plays failures that need an exact order. Afterwards the partition must have three
// replicas in sync, each with every acknowledged record.
func TestBalancerFailures(t *testing.T) {
	for _, f := range balancerFailures {
		t.Run(f.name, func(t *testing.T) {
			inBubble(t, 1, func(d *driver) {
				m := f.mix
				m.controllers, m.evidence, m.balancer = 1, true, true
				s := &balancerScript{script: &script{world: d.addWorld(1, m), topic: "balanced", spares: m.brokers - 3}}
				defer s.end()
				s.begin(map[string]string{"min.insync.replicas": "2"})
				s.writeSome()
				s.enableBalancer(scriptedBalancer)
				s.until("the balancer is on", s.balancerIsOn)
				f.play(s)
				s.checkReplicas()
			})
		})
	}
}

func (s *balancerScript) loseForGood() {
	s.node(2).kill(nil)
	s.awaitReplicas(3, 4, 5)
}

func (s *balancerScript) returnDuringRepair() {
	s.startStalledRepair()
	s.node(4).start()
	s.awaitReplicas(2, 3, 4)
	s.stall()
}

// returnWithOnlyCopy replaces two disks while the third replica is down for many times the delay.
func (s *balancerScript) returnWithOnlyCopy() {
	for _, id := range []protocol.NodeID{4, 3, 2} {
		s.node(id).kill(nil)
	}
	for _, id := range []protocol.NodeID{2, 3} {
		s.node(id).wipe()
		s.node(id).start()
	}
	s.drive(5*scriptedBalancer.replaceAfter, nil)
	s.expectReplicas(2, 3, 4)
	if blocked := s.balancerWarnings(); len(blocked) != 1 || !strings.Contains(blocked[0], "has no leader") {
		s.failf("health says of the balancer: %q", blocked)
	}
	s.node(4).start()
}

func (s *balancerScript) losePowerAfterRepair() {
	s.node(4).kill(nil)
	s.losePowerAtCompletion()
}

// losePowerAtCompletion cuts the power of all remaining replicas. Only the new one has synced the records.
func (s *balancerScript) losePowerAtCompletion() {
	s.until("the move is complete", func() bool { return s.check.countOf(completedRepairs)+s.check.countOf(completedOthers) > 0 })
	_, p := s.partition()
	for _, id := range clusterstate.Without(p.Replicas, p.RemovingReplicas...) {
		s.node(id).cutPower()
		s.after(time.Second, "", s.node(id).start)
	}
	s.drive(2*time.Second, nil)
}

// loseStayingReplica shows that a move keeps the extra replica, and then replaces the failed one instead.
func (s *balancerScript) loseStayingReplica() {
	leaving, staying := s.startStalledMove()
	staying.kill(nil)
	s.awaitISR(2, leaving.id)
	s.stall()
	s.until("the new replica is in sync", func() bool { _, p := s.partition(); return slices.Contains(p.ISR, 5) })
	s.expectReplicas(2, 3, 4, 5)
	s.awaitReplicas(2, leaving.id, 5)
}

func (s *balancerScript) loseTarget() {
	s.startStalledMove()
	s.node(5).kill(nil)
	s.awaitReplicas(2, 3, 4)
}

// loseEligibleTarget lets only the leader and the new replica have some records. The new one fails for
// longer than a move waits for it, and the leader then loses power.
func (s *balancerScript) loseEligibleTarget() {
	leaving, staying := s.startStalledMove()
	staying.kill(nil)
	s.awaitISR(2, leaving.id)
	s.stall()
	s.awaitISR(2, leaving.id, 5)
	leaving.kill(nil)
	s.awaitISR(2, 5)
	s.writeSome()
	s.node(5).kill(nil)
	s.drive(30*scriptedBalancer.interval, nil)
	s.node(2).cutPower()
	s.startAll()
}

// restartReturnedReplica restarts a replica that has returned during its repair, and is one of the last two in sync.
func (s *balancerScript) restartReturnedReplica() {
	s.startStalledRepair()
	s.overtakeReturnedReplica()
	s.stall()
	s.awaitISR(2, 4, 5)
	s.node(2).kill(nil)
	s.awaitISR(4, 5)
	s.writeSome()
	s.node(4).kill(nil)
	s.awaitISR(5)
	s.node(5).cutPower()
	s.startAll()
}

// loseReturnedReplica loses a replica again that has returned during its repair, and has not caught up.
func (s *balancerScript) loseReturnedReplica() {
	s.startStalledRepair()
	s.overtakeReturnedReplica()
	s.node(4).kill(nil)
}

// repairBesideFullDisk loses a broker while another replica has withdrawn, and stays in sync because nothing is written.
func (s *balancerScript) repairBesideFullDisk() {
	s.stop(s.node(5), "clean") // or a relief would move the replica first
	s.node(3).fill()
	s.until("the replica has withdrawn and is in sync", func() bool {
		_, p := s.partition()
		return p.Directories[1] == protocol.LostDir && slices.Contains(p.ISR, 3)
	})
	s.node(4).kill(nil)
	s.drive(2*scriptedBalancer.replaceAfter, nil)
	s.node(5).start()
	s.awaitReplicas(2, 3, 5)
	s.node(3).freeSpace()
}

// repairAfterUncleanElection permanently loses the last member of the ISR, so that an operator elects another replica.
func (s *balancerScript) repairAfterUncleanElection() {
	// With two replicas, no follower joins the ISR after the election.
	t, p := s.partition()
	s.load.alterAssignments(target{t, p}, []int32{2, 3})
	s.awaitReplicas(2, 3)
	s.node(3).kill(nil)
	s.awaitISR(2)
	s.node(2).kill(nil)
	s.node(3).start()
	s.repeat("broker 3 leads", func() { s.load.elect(s.topic, 0, true) }, func() bool { return s.leading() == s.node(3) })
	s.until("broker 2 is replaced", func() bool { _, p := s.partition(); return !slices.Contains(p.Replicas, 2) })
	t, p = s.partition()
	s.load.alterAssignmentsAt(s.node(3), target{t, p}, []int32{3, 4, 5})
}

// startStalledRepair kills broker 4, and returns when its repair has begun. The new replica does not fetch.
func (s *balancerScript) startStalledRepair() {
	s.stall(5)
	s.node(4).kill(nil)
	s.awaitMove()
}

// overtakeReturnedReplica lets broker 4 return without fetching, broker 3 fail, and the new replica join the ISR.
func (s *balancerScript) overtakeReturnedReplica() {
	s.stall(4, 5)
	s.node(4).start()
	s.until("broker 4 is back", func() bool { return !isFenced(s.check.newestImage(), 4) })
	s.node(3).kill(nil)
	s.awaitISR(2)
	s.stall(4)
	s.awaitISR(2, 5)
}

// startStalledMove returns when a follower has begun to move to another rack. The new replica does not fetch.
func (s *balancerScript) startStalledMove() (leaving, staying *node) {
	s.stall(5)
	s.awaitMove()
	if _, p := s.partition(); slices.Contains(p.RemovingReplicas, 4) {
		return s.node(4), s.node(3)
	}
	return s.node(3), s.node(4)
}

// stall holds back the fetches of these brokers, and releases those of the others.
func (s *balancerScript) stall(ids ...protocol.NodeID) {
	s.open(false)
	s.net.gate = func(m *message) bool {
		return m.key == int16(kmsg.Fetch) && m.kind == "request" && m.conn.kind == protocol.BrokerListener && slices.Contains(ids, m.from)
	}
}

func (s *balancerScript) startAll() {
	for _, n := range s.brokers() {
		n.start()
	}
}

func (s *balancerScript) writeSome() {
	for range 3 {
		s.write(fmt.Sprint("value-", len(s.acked)))
	}
}

func (s *balancerScript) awaitMove() {
	s.until("a move to broker 5 has begun", func() bool { _, p := s.partition(); return slices.Contains(p.AddingReplicas, 5) })
}

func sameNodes(a, b []protocol.NodeID) bool {
	return len(a) == len(b) && len(clusterstate.Without(a, b...)) == 0
}

func (s *balancerScript) awaitISR(ids ...protocol.NodeID) {
	s.until(fmt.Sprint("the ISR is ", ids), func() bool { _, p := s.partition(); return sameNodes(p.ISR, ids) })
}

func (s *balancerScript) awaitReplicas(ids ...protocol.NodeID) {
	s.until(fmt.Sprint("the replicas are ", ids), func() bool { _, p := s.partition(); return sameNodes(p.Replicas, ids) })
}

func (s *balancerScript) expectReplicas(ids ...protocol.NodeID) {
	if _, p := s.partition(); !sameNodes(p.Replicas, ids) {
		s.failf("the replicas must be %v: %s", ids, brief(p))
	}
}

func (s *balancerScript) checkReplicas() {
	s.until("three replicas are in sync", func() bool {
		_, p := s.partition()
		return s.leading() != nil && len(p.Replicas) == 3 && len(p.ISR) == 3
	})
	s.writeSome()
	_, p := s.partition()
	for _, id := range p.ISR {
		for _, value := range s.acked {
			if content := s.content(id); !strings.Contains(content, value+"/") {
				s.failf("invariant 15: broker %d lacks the acknowledged %s; it has %s", id, value, content)
			}
		}
	}
}
