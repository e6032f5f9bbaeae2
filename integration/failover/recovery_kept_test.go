//go:build integration

package failover

import (
	"os"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// leaveOnlyCopyOnLeader returns a cluster in which broker 1 is down with the only copy of
// offsets 10 to 14, and broker 2 runs without them.
func leaveOnlyCopyOnLeader(t *testing.T, controller harness.Kind, settings ...string) *cluster {
	c := startWithTopic(t, controller, 2, settings...)
	c.Node(2).Stop()
	c.AwaitISR(topic, 1)
	c.write(5)
	c.Node(1).Kill() // before it has checkpointed the high watermark
	c.Node(2).Restart()
	return c
}

// recoverOnSecond runs klamm partition recover once the partition has no leader. state is what
// the command must say of broker 2's log.
func (c *cluster) recoverOnSecond(state string) {
	c.T.Helper()
	c.Await("the partition to be offline", func() bool {
		_, ok := c.run(2, "partition", "recover", "t/0", "--dry-run")
		return ok
	})
	c.expect(2, "partition recover t/0", false, "1 ? ? - ? broker is not running", "2 0 10 0 nothing (leader) "+state,
		"records that exist only on broker 1 will be lost", "nothing was changed")
	c.expect(2, "partition recover t/0 --leader 1 --yes", false, "the replica on broker 1 cannot lead")
	c.expect(2, "partition recover t/0 --yes", true, "elected broker 2")
	c.AwaitISR(topic, 2)
}

// checkCopy starts broker 1, which must keep what it gives up.
func (c *cluster) checkCopy() string {
	c.T.Helper()
	c.Node(1).Restart()
	c.AwaitISR(topic, 1, 2)
	loss := c.awaitLoss(1, 5)
	records := harness.MustRun(c.T, "log", "dump", "--records", loss.Path)
	contains(c.T, "the copy", records, c.values[10:]...)
	if strings.Contains(records, c.values[9]) {
		c.T.Errorf("the copy has records that were not lost:\n%s", records)
	}
	return loss.Path
}

func TestRecoverElectsAndTheReturningReplicaKeepsItsRecords(t *testing.T) {
	t.Parallel()
	c := leaveOnlyCopyOnLeader(t, harness.Klamm)
	c.Await("health to name the broker that the partition waits for", func() bool {
		out, _ := c.run(2, "cluster", "health")
		return strings.Contains(out, "klamm partition recover t/0")
	})
	contains(t, "the explanation", c.explain(), "start broker 1", "klamm partition recover t/0")
	c.recoverOnSecond("whole")
	c.expect(2, "partition recover t/0 --yes", false, "needs no recovery")
	contains(t, "the loss", c.awaitLoss(2, 0).Reason, "brokers [1]")
	path := c.checkCopy()

	contains(t, "the list of strays", harness.MustRun(t, "log", "strays", "--records", c.Node(1).Data()), "lost offsets 10 to 14", c.values[14])
	harness.MustRun(t, "log", "strays", "--remove", c.Node(1).Data())
	_, err := os.Stat(path)
	check.NoError(t, err) // only an operator who names a copy removes it
	c.expect(1, "cluster health", false, "t-0 has lost offsets 10 to 14")
	c.expect(1, "partition acknowledge --all --yes", true, "acknowledged 2 loss")
	if _, err := os.Stat(path); !os.IsNotExist(err) {
		t.Errorf("the copy is still there: %v", err)
	}
	c.expect(1, "cluster health", true)
}

func TestCopyIsKeptUnderKafkasController(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	c := leaveOnlyCopyOnLeader(t, harness.Kafka)
	c.recoverOnSecond("may have lost unsynced records") // Kafka does not name the previous registration
	c.checkCopy()
}

func TestCopyIsKeptAfterAnAutomaticUncleanElection(t *testing.T) {
	t.Parallel()
	c := leaveOnlyCopyOnLeader(t, harness.Klamm, "unclean.leader.election.enable=true")
	c.AwaitISR(topic, 2)
	c.checkCopy()
}
