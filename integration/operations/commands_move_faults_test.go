//go:build integration

package operations

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
)

// Each involved node ends for ever just after the command has succeeded. The partition moves from
// the brokers 1, 2 and 3 to 2, 3 and 4, and broker 5 is a spare.
func TestNodeEndsForEverJustAfterAMove(t *testing.T) {
	for name, command := range map[string]string{
		"reassignment": "partition move t/0 --to 2,3,4 --yes",
		"decommission": "broker decommission 1 --yes",
	} {
		for _, victim := range []string{"old replica", "new replica", "leader", "controller"} {
			t.Run(name+"/"+victim, func(t *testing.T) {
				if victim != "old replica" {
					harness.Soak(t) // the simulation covers them in the gate
				}
				t.Parallel()
				controllers := 1
				if victim == "controller" {
					controllers = 3
				}
				c := harness.StartSplit(t, make([]harness.Kind, controllers), make([]harness.Kind, 5), "min.insync.replicas=2", "broker.heartbeat.interval.ms=500")
				s := newShell(harness.NewWorld(t, c))
				s.CreateOn("t", []int32{1, 2, 3})
				s.typing(numbers(1, 100)).expect(0, "topic produce t")
				active := c.Controllers[s.Controller()-101]
				s.expect(0, command)
				s.Await("the new assignment", func() bool { return !slices.Contains(s.Partitions("t")[0].Replicas, 1) })

				p := s.Partitions("t")[0]
				gone := map[string]int32{"old replica": 1, "new replica": slices.Max(p.Replicas), "leader": p.Leader}[victim]
				if gone == 0 {
					active.Kill()
				} else {
					s.Node(gone).Kill()
				}
				s.typing(numbers(101, 200)).expect(0, "topic produce t")
				s.prints("topic consume t -e", numbers(1, 200))

				// The operator retires broker 1, and replaces the broker that is gone.
				if gone > 1 {
					s.await(0, fmt.Sprintf("broker decommission %d --yes", gone), fmt.Sprint("unregistered broker ", gone))
				}
				s.await(0, "broker decommission 1 --yes", "broker 1")
				if gone != 1 {
					s.Node(1).Stop()
					s.await(0, "broker decommission 1 --yes", "unregistered broker 1")
				}
				s.await(0, "replicas verify t", "offsets 0 to 199", "are equal")
				if out := s.expect(0, "partition losses"); strings.Contains(out, "t-0") {
					t.Errorf("a loss is listed:\n%s", out)
				}
			})
		}
	}
}

func TestOnlyReplicaStaysWritableWhileItMoves(t *testing.T) {
	s := startRacks(t, "aa", "min.insync.replicas=2")
	s.CreateOn("t", []int32{1})
	s.Produce("t", "before")
	s.Node(2).Stop() // so that the copy does not catch up
	s.Move("t", []int32{2})
	s.await(0, "topic describe t", " 2,1 ")
	s.Produce("t", "during")
	s.prints("topic consume t -e", "before\nduring\n")
	type summary struct{ ReplicationFactor, UnderReplicated int }
	if got := decode[[]summary](s, "topic list"); !slices.Equal(got, []summary{{1, 0}}) {
		t.Errorf("the list of topics has %+v, want one replica and none missing", got)
	}
	s.Node(2).Restart()
	s.awaitReplicas("t", 0, 1)
	s.MustHave("t", []string{"before", "during"})
}
