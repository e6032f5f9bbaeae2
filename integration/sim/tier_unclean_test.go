package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/internal/wire/problem"
)

// TestTieredHistories gives one partition many unclean leaders, with and without the bucket, which
// the seeds of TestTiered rarely do. Records may be lost, but one readable history must remain.
func TestTieredHistories(t *testing.T) {
	for i := range uint64(*seeds+9) / 10 {
		seed := *firstSeed + i
		t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) {
			tierSetup{seed: seed, brokers: 2 + int(seed%2), segmentBytes: 250, bucket: workingBucket}.play(t, "wild", func(s tierScript) {
				s.write("a b c d")
				s.drive(time.Second, nil)
				connected := seed%3 == 1
				var highestReleased int64
				for range 12 {
					s.shuffleBrokers(connected)
					s.useLeader(seed%3 == 0)
					highestReleased = max(highestReleased, s.tiers.manifest(s.key()).Released)
					s.require(!connected || len(s.tiers.manifest(s.key()).Abandoned) == 0, "a leader that reaches the bucket has overwritten uploaded records")
				}
				for _, n := range s.brokers() {
					s.setReachable(n, true, true)
					n.start()
				}
				s.drive(2*sessionTimeout, nil)
				s.giveUpReleasedRecords(highestReleased)
			})
		})
	}
}

// giveUpReleasedRecords acts as the operator. A leader that was down while its remote records were released cannot
// tell them from lost records once the manifest has forgotten the release. It must report them, and delete nothing.
func (s tierScript) giveUpReleasedRecords(highestReleased int64) {
	if s.tiers.manifest(s.key()).Released >= highestReleased {
		return
	}
	reportsGap := func() bool {
		return s.leading() != nil && strings.Contains(fmt.Sprint(s.leading().reported(problem.RemoteUnreadable)), "delete-records")
	}
	s.await("the replicas are in sync, or the leader reports a gap", func() bool { return s.well() || reportsGap() })
	if reportsGap() {
		localStart := s.logOf(s.leading()).LocalLogStartOffset()
		s.require(localStart <= highestReleased, "the leader lacks the offsets below %d, but only those below %d were released", localStart, highestReleased)
		s.deleteRecords(fmt.Sprint(localStart))
	}
}

func (s tierScript) setReachable(n *node, nodes, bucket bool) {
	s.tracef("node %d reaches the others: %t, and the bucket: %t", n.id, nodes, bucket)
	n.bucket().SetFaults(memstore.Faults{Down: !bucket})
	s.net.setPaused(n.id, !nodes)
	s.net.reopen()
}

// shuffleBrokers stops and starts brokers. Unless connected is set, it also cuts some off.
func (s tierScript) shuffleBrokers(connected bool) {
	for _, n := range s.brokers() {
		switch draw := s.rng.IntN(12); {
		case draw < 3:
			n.kill(nil)
		case draw < 5:
			n.kill(s.rng)
		case draw < 6:
			s.tracef("node %d loses its disk", n.id)
			n.cutPower()
			n.wipe()
		default:
			s.setReachable(n, connected || s.rng.IntN(6) > 0, connected || s.rng.IntN(3) > 0)
			n.start()
		}
	}
	s.drive(s.between(0, 2*sessionTimeout), nil)
	s.drive(35*time.Second, func() bool { _, p := s.partition(); return p.Leader < 0 || s.leading() != nil })
}

func (s tierScript) useLeader(mayDisable bool) {
	for range max(0, s.rng.IntN(16)-3) {
		s.load.values++
		s.produce(fmt.Sprint(s.load.values), 1)
		s.drive(s.between(0, 100*time.Millisecond), nil)
	}
	t, p := s.partition()
	switch n, draw := s.leading(), s.rng.IntN(8); {
	case n == nil:
	case draw == 0:
		s.tiers.deleteRecords(target{t, p}, s.leo(n.id))
	case draw == 1:
		n.must(s.logOf(n).Roll()) // the replicas' segments now end at different offsets
	case draw > 3 && mayDisable:
		s.tiers.setTiering(n, target{t, p}, draw > 4)
	}
	s.drive(s.between(0, 2*time.Second), nil)
}
