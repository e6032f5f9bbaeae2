//go:build integration

package mirror

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/integration/internal/mirrortest"
	"github.com/klamm/klamm/integration/internal/txntest"
	"github.com/klamm/klamm/protocol"
)

// committedLines returns what topic consume prints of a topic's first partition, from an offset on.
func committedLines(w *harness.World, topic string, from int64) []string {
	w.T.Helper()
	w.Await("the markers of "+topic, func() bool { return txntest.LastStableOffset(w, topic, 0) == w.Ends(topic)[0] })
	command := fmt.Sprintf("topic consume %s/0 --from %d --exit-at-end --read-committed --json -b %s", topic, from, clustertest.Servers(w))
	return slices.Collect(strings.Lines(harness.MustRun(w.T, strings.Fields(command)...)))
}

// mustSave checks that compare saves exactly these lines, in any order.
func mustSave(m *mirrortest.Mirror, lines ...[]string) {
	t := m.Target.T
	t.Helper()
	file := filepath.Join(t.TempDir(), "saved.json")
	m.Run(0, compare+" --save "+file)
	saved := slices.Sorted(strings.Lines(string(check.ReadFile(t, file))))
	mirrortest.MustMatch(t, "the saved file", saved, slices.Sorted(slices.Values(slices.Concat(lines...))))
}

func TestTransactionThatFailoverAbortedIsNamedAndSaved(t *testing.T) {
	t.Parallel()
	m, source, target := start(t)
	consumerGroup.mirrorBilling(m)
	p := txntest.Start(source, "app", txntest.V2)
	p.Send("orders", 0, clustertest.Numbered("paid", 500)...)
	m.AwaitCopy("orders")
	m.Run(0, failover)
	p.Commit()
	mirrortest.Write(target, "orders", 0, "new")
	want := committedLines(source, "orders", 1000)
	check.Equal(t, "the records of the transaction", len(want), 500)

	m.AwaitExit(1, status, "orders-0 has the offsets 1000 to 1500 only on the source")
	m.Run(1, compare, "orders-0")
	mustSave(m, want)
}

// The operator may produce the saved records again, so the file must not repeat what consumers get here.
func TestSavedFileOmitsAbortedAndCopiedRecords(t *testing.T) {
	t.Parallel()
	m, source, target := start(t)
	mirrorThree(m, "orders")
	committed, aborted := txntest.Start(source, "first", txntest.V2), txntest.Start(source, "second", txntest.V2)
	committed.Send("orders", 0, "committed")
	aborted.Send("orders", 0, "aborted")
	mirrortest.Write(source, "orders", 0, "copied")
	m.AwaitCopy("orders")
	m.Run(0, failover)
	committed.Commit()
	aborted.Abort()
	mirrortest.Write(source, "orders", 0, "late")
	mustHave(target, "orders", three+" 5:copied")
	mirrortest.Write(target, "orders", 0, "new", "newer")

	lines := committedLines(source, "orders", 3)
	check.Equal(t, "the committed records from offset 3", len(lines), 3)
	mustSave(m, []string{lines[0], lines[2]})
}

func TestFailoverRepeatsTheLastKnownProblems(t *testing.T) {
	t.Parallel()
	m, source, target := start(t)
	createWithRecords(source, "payments", 30)
	createWithRecords(source, "ledger", 5)
	clustertest.CreateOnAll(target, "ledger", 1)
	mirrorAll(m, "payments")
	deleteTopic(source, "payments")
	createWithRecords(source, "payments", 20)
	m.AwaitExit(1, status, "ledger", "created it again")
	awaitNewTopic(m, "later", 1)
	source.Nodes[0].Stop()
	restartNode(target)
	m.Run(0, failover, "ledger", "created it again")

	source.Nodes[0].Restart()
	source.Client = source.NewClient()
	m.Await("the status to name both topics as problems", func() bool {
		_, problems, _ := strings.Cut(m.AwaitExit(1, status), "problem")
		return strings.Contains(problems, "payments") && strings.Contains(problems, "ledger")
	})
	m.Run(1, compare, "payments", "ledger")
	mustSave(m, committedLines(source, "payments", 0), committedLines(source, "ledger", 0))
}

func TestTopicThatTheMirrorNeverSawIsNamedAndSaved(t *testing.T) {
	t.Parallel()
	m, source, target := start(t)
	consumerGroup.mirrorBilling(m)
	m.Run(0, failover)
	createWithRecords(source, "refunds", 20)
	m.AwaitExit(1, status, "refunds")
	m.Run(1, compare, "refunds")
	m.Run(0, "mirror compare old orders $S")
	mustSave(m, committedLines(source, "refunds", 0))
	check.Equal(t, "the partitions of refunds here", len(target.Partitions("refunds")), 0)
}

func TestSavedFileCoversEveryTopicOfTheTable(t *testing.T) {
	t.Parallel()
	m, source, target := start(t)
	createWithRecords(source, "trimmed", 30)
	createWithRecords(source, "paused", 5)
	mirrorAll(m, "trimmed", "paused")
	m.Pause("paused")
	createWithRecords(source, "unseen", 20)
	mirrortest.Write(source, "paused", 0, "late")
	m.Run(0, "mirror failover old trimmed --yes")
	// Nothing here shows any more that the source's records are those which were copied.
	check.Equal(t, "DeleteRecords", deleteRecords(target, "trimmed", 30), protocol.None)
	mustSave(m, committedLines(source, "trimmed", 0), committedLines(source, "paused", 5), committedLines(source, "unseen", 0))
}

func TestFailoverFromKafkaLeavesNothingBehind(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	m := mirrortest.Start(mirrortest.StartSource(t, mirrortest.SourceConfig{Kind: harness.Kafka}), 1)
	source, target := m.Source.World, m.Target
	consumerGroup.mirrorBilling(m)
	shareGroup.set(source, "workers", 100)
	grouptest.Configure(source, "workers", "share.isolation.level", "read_committed")
	shareGroup.set(source, "workers", 300)
	target.Commit("billing", "orders", 900)
	source.Commit("billing", "orders", 500)

	m.AwaitExit(1, status, "billing", "conflict")
	m.Run(1, promote, "billing")
	m.Run(0, "mirror resolve old billing --keep source --yes")
	consumerGroup.await(m, "billing", 500)
	shareGroup.await(m, "workers", 300)
	awaitGroupConfig(m, "workers", "share.isolation.level", "read_committed")

	p := txntest.Start(source, "app", txntest.V2)
	p.Send("orders", 0, clustertest.Numbered("paid", 500)...)
	m.AwaitCopy("orders")
	m.Run(0, failover)
	mustAcquireFrom(target, "workers", 300)
	p.Commit()
	createWithRecords(source, "refunds", 20)
	m.AwaitExit(1, status, "orders-0 has the offsets 1000 to 1500 only on the source", "refunds")
	mustSave(m, committedLines(source, "orders", 1000), committedLines(source, "refunds", 0))
}
