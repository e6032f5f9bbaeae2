package sim

import (
	"fmt"
	"slices"
	"testing"

	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/protocol"
)

// TestMirrorStopsAtRewrittenRecords lets the source lose two copied records, and write others at their offsets before
// the mirror reaches it again. Only a comparison of the records shows that, and few seeds of TestMirror get so far.
func TestMirrorStopsAtRewrittenRecords(t *testing.T) {
	for _, c := range []struct {
		name      string
		rewritten int
		// restartsTarget makes the copy's leader forget the source's leader epoch.
		restartsTarget bool
	}{
		{name: "the source is as long as the copy", rewritten: 2},
		{name: "the source outgrows the copy", rewritten: 4},
		{name: "the target restarts meanwhile", rewritten: 4, restartsTarget: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			inBubble(t, 1, func(d *driver) {
				s := newMirrorScript(d)
				defer s.end()
				defer s.mirror.target.end()
				s.copyRecordsOfOneReplica()
				copied := s.copiedRecords()

				s.net.setCut(s.mirror.links(), true)
				s.electStaleFollower()
				for i := range c.rewritten {
					s.write(fmt.Sprint("rewritten ", i))
				}
				if c.restartsTarget {
					s.restartTarget()
				}
				s.net.setCut(s.mirror.links(), false)
				s.net.reopen()

				s.awaitStop()
				if kept := s.copiedRecords(); len(copied) != 3 || !slices.Equal(kept, copied) {
					s.failf("the copy had the records %v, and has %v after its stop", copied, kept)
				}
			})
		})
	}
}

// mirrorScript drives the source of a mirror. The source has one partition on two brokers, with unclean elections.
type mirrorScript struct {
	*script
	mirror *mirror
	tp     protocol.TopicPartition
}

func newMirrorScript(d *driver) mirrorScript {
	source := newScript(d, 2, "wild")
	m := &mirror{source: source.world, copiesWild: true}
	m.addTarget(d, mix{brokers: 3, controllers: 1, evidence: true, transactions: true, mirrors: true})
	source.begin(map[string]string{"unclean.leader.election.enable": "true"})
	m.target.boot()
	m.target.act(m.create)
	return mirrorScript{source, m, protocol.TopicPartition{Topic: source.topic}}
}

// copyRecordsOfOneReplica has the mirror copy a record of both replicas, and then two that the follower lacks.
func (s mirrorScript) copyRecordsOfOneReplica() {
	s.write("replicated")
	s.stop(s.node(3), "clean")
	s.write("lost 0")
	s.write("lost 1")
	s.mirror.target.load.ledger.settle(func(*actor) string { return s.mirror.comparePartition(s.tp, false) })
}

func (s mirrorScript) electStaleFollower() {
	s.stop(s.node(2), "clean")
	s.node(3).start()
	s.until("the stale follower leads", func() bool { return s.leading() == s.node(3) })
}

func (s mirrorScript) restartTarget() {
	for _, n := range s.mirror.target.brokers() {
		s.stop(n, "clean")
	}
	for _, n := range s.mirror.target.brokers() {
		n.start()
	}
}

func (s mirrorScript) awaitStop() {
	target := s.mirror.target
	target.load.ledger.settle(func(*actor) string {
		if mirrorstate.Stopped.Of(target.check.newestImage(), s.tp.Topic, s.tp.Partition) != "" {
			return ""
		}
		return fmt.Sprintf("%s has not stopped: %s", s.tp, s.mirror.comparePartition(s.tp, false))
	})
}

// copiedRecords returns nil if the copy has no leader.
func (s mirrorScript) copiedRecords() []keyedRecord {
	log, _ := s.mirror.target.leaderLog(s.tp)
	if log == nil {
		return nil
	}
	return s.mirror.target.committedFrom(log, 0)
}
