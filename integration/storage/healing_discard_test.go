//go:build integration

package storage

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/protocol"
)

// expectCommand runs a command against broker 1, and looks for texts in its output.
func expectCommand(w *harness.World, command string, succeeds bool, texts ...string) {
	w.T.Helper()
	stdout, stderr, ok := harness.Run(w.T, append(strings.Fields(command), "-b", w.Node(1).Address)...)
	output := strings.Join(strings.Fields(stdout+stderr), " ")
	if ok != succeeds || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(output, text) }) {
		w.T.Fatalf("klamm %s: success is %t, want %t with %q:\n%s%s", command, ok, succeeds, texts, stdout, stderr)
	}
}

func TestHealingCommandDiscardsOnlyWhatEveryReplicaLacks(t *testing.T) {
	w := startWithValues(t, 2, eagerScrub)
	w.Node(2).Stop()
	damage(w, 2, values[2])
	for _, value := range values[1:4] {
		damage(w, 1, value)
	}
	awaitMetric(w, 1, damaged, 3)
	expectCommand(w, "cluster health", false, "klamm partition discard-damage t/0")
	expectCommand(w, "partition discard-damage t/0 --yes", false, "broker 2 may have the records")

	w.Node(2).Restart()
	awaitMetric(w, 2, damaged, 1)
	w.AwaitISR(topic, 1, 2)
	expectCommand(w, "partition discard-damage t", false, "nothing was changed")
	expectCommand(w, "partition discard-damage t --dry-run", true, "t-0 1 2 to 2 t-0 2 2 to 2")
	expectCommand(w, "partition discard-damage t --yes", true, "2 replica(s)")
	w.MustHave(topic, slices.Concat(values[:2], values[3:]))
	expectCommand(w, "partition discard-damage t --yes", false, "no such partition is damaged")
	w.SameLogs(topic)
}

func TestHealingCommandDiscardsWithoutABrokerThatIsGivenUp(t *testing.T) {
	w := startWithValues(t, 2, eagerScrub)
	w.Node(2).Stop()
	damage(w, 1, values[2])
	awaitMetric(w, 1, damaged, 1)
	expectCommand(w, "partition discard-damage t --yes --without-broker 3", false, "add --without-broker 2")
	expectCommand(w, "partition discard-damage t --dry-run --without-broker 2", true, "broker(s) 2 may still have")
	expectCommand(w, "partition discard-damage --all --yes --without-broker 2", true, "1 replica(s)")
	w.MustHave(topic, slices.Concat(values[:2], values[3:]))
}

func TestHealingReportsAGivenUpBrokerThatReturnsWithTheRecords(t *testing.T) {
	w := startWithValues(t, 3, eagerScrub)
	w.SetTopicConfigs(topic, "min.insync.replicas=2")
	w.Node(3).Stop()
	w.Node(2).Stop()
	damage(w, 1, values[2])
	damage(w, 2, values[2])
	w.Node(2).Restart()
	awaitMetric(w, 1, damaged, 1)
	awaitMetric(w, 2, damaged, 1)
	w.AwaitISR(topic, 1, 2)
	expectCommand(w, "partition discard-damage t --yes --without-broker 3", true)
	expectCommand(w, "partition acknowledge t --yes", false, "broker 3 can still return")

	w.Node(3).Restart()
	w.AwaitISR(topic, 1, 2, 3)
	const section = "manual docs/reference/disks.md#discarding-without-a-broker"
	expectCommand(w, "cluster health", false, "t-0", "without broker 3", section)
	expectCommand(w, "replicas verify t", false)

	plan := filepath.Join(t.TempDir(), "plan.json")
	for _, replicas := range []string{"3", "1,2,3"} {
		content := fmt.Appendf(nil, `{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[%s]}]}`, replicas)
		check.NoError(t, os.WriteFile(plan, content, 0o600))
		expectCommand(w, "reassign apply --yes "+plan, true)
	}
	expectCommand(w, "replicas verify t", true)
	expectCommand(w, "partition acknowledge t --yes", true)
	expectCommand(w, "cluster health", true)
	w.MustHave(topic, values)
	w.SameLogs(topic)
}

func TestHealingOneCommandLetsAllGroupsLoadAfterRemovedSegments(t *testing.T) {
	t.Parallel()
	nodelog.Expect(t, "the cleaner is off")
	auditLog := filepath.Join(t.TempDir(), "audit.log")
	n := harness.Configured(t, harness.Klamm, "offsets.topic.num.partitions=2", "log.cleaner.enable=false", "klamm.audit.log="+auditLog)
	n.Format()
	n.Restart()
	w := n.World()
	w.CreateOn(topic, []int32{1})
	groups := []string{"b", "a"} // by partition
	for _, group := range groups {
		w.Commit(group, topic, 0)
	}
	w.SetTopicConfigs(protocol.OffsetsTopic, "segment.ms=1")
	for partition, group := range groups {
		w.Await("a second segment", func() bool {
			w.Commit(group, topic, 7)
			return len(n.Segments(protocol.OffsetsTopic, int32(partition))) > 1
		})
	}
	n.Stop()
	for partition := range groups {
		check.NoError(t, os.Remove(n.Segments(protocol.OffsetsTopic, int32(partition))[0]))
	}
	n.Restart()
	w.Logged(n, "cannot repair a damaged replica")

	expectCommand(w, "partition discard-damage --all --yes", true, "2 replica(s)")
	for partition, group := range groups {
		if got := w.Committed(group); got != 7 {
			t.Errorf("group %s has the offset %d, want 7", group, got)
		}
		entry := fmt.Sprintf("%s-%d discard damaged offsets 0 to", protocol.OffsetsTopic, partition)
		w.Await("the audit log to have "+entry, func() bool { return strings.Contains(string(check.ReadFile(t, auditLog)), entry) })
	}
}
