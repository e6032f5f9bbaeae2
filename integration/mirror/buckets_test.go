//go:build integration

package mirror

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/mirrortest"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/integration/internal/tiertest"
	"github.com/klamm/klamm/integration/internal/txntest"
	"github.com/klamm/klamm/protocol"
)

// withBackup returns the settings of a node with a backup in a new directory, and the setting with which another restores it.
func withBackup(t *testing.T) (settings []string, asSource string) {
	dir := t.TempDir()
	return append(tiertest.Settings(t, dir), "klamm.backup.interval.ms=200"), "klamm.remote.source.url=file://" + dir
}

// awaitPoint waits for a recovery point that has all that is committed now.
func awaitPoint(w *harness.World) {
	w.T.Helper()
	now := time.Now().UnixMilli()
	w.Await("a recovery point", func() bool {
		var h admin.Health
		out, _, _ := harness.Run(w.T, "cluster", "health", "--json", "-b", w.Nodes[0].Address)
		return json.Unmarshal([]byte(out), &h) == nil && h.Backup != nil && h.Backup.AtomicMs > now
	})
}

// restore starts a node that has restored a backup.
func restore(t *testing.T, asSource string) *mirrortest.Source {
	t.Helper()
	s := mirrortest.StartSource(t, mirrortest.SourceConfig{ClusterID: "cmVzdG9yZWQtY2x1c3Rlcg", Settings: append(tiertest.Settings(t, t.TempDir()), asSource)})
	harness.MustRun(t, "restore", "-c", s.Nodes[0].Config(), "--yes", "-b", s.Nodes[0].Address)
	return s
}

// transact commits one value and aborts another, with the first producer ID that the cluster gives out.
func transact(w *harness.World, topic, value string) {
	w.T.Helper()
	p := txntest.Start(w, "app", txntest.V2)
	p.Send(topic, 0, "aborted")
	p.Abort()
	p.Send(topic, 0, value)
	time.Sleep(5 * time.Millisecond) // so that segment.ms can put the marker into a new segment
	p.Commit()
	p.AwaitState("CompleteCommit")
}

func TestMirroredTopicIsTieredBackedUpAndRestored(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	settings, asSource := withBackup(t)
	m := mirrortest.Start(mirrortest.StartSource(t, mirrortest.SourceConfig{}), 1, settings...)
	source, target := m.Source.World, m.Target
	topics := []string{"local", "tiered"}
	for _, topic := range topics {
		clustertest.CreateOnAll(source, topic, 1)
		transact(source, topic, "first")
	}
	m.Create(".*", ".*")
	m.AwaitCopy(topics...)
	target.SetTopicConfigs("tiered", tiertest.Eager...)
	check.Equal(t, "remote offsets", tiertest.AwaitRemote(t, target.Client, "tiered"), 4)

	// The next leader finds its last batch only in the bucket.
	target.Nodes[0].Kill()
	target.Nodes[0].Restart()
	for _, topic := range topics {
		transact(source, topic, "second")
	}
	m.MustBeEqual(topics...)
	check.Equal(t, "remote offsets", tiertest.AwaitRemote(t, target.Client, "tiered"), 8)
	check.Equal(t, "DeleteRecords", deleteRecords(source, "tiered", 1), protocol.None)
	m.Await("the new log start", func() bool { return mirrortest.LogStart(target, "tiered", 0) == 1 })
	txntest.Start(source, "open", txntest.V2).Send("local", 0, "open")
	m.MustBeEqual(topics...)
	awaitPoint(target)
	target.Nodes[0].Kill()

	restored := restore(t, asSource).World
	for _, topic := range topics {
		transact(restored, topic, "third")
		txntest.MustHaveCommitted(restored, topic, "first", "second", "third")
		restored.SetTopicConfigs(topic, "retention.ms=-1")
	}
}

// Three clusters give their producers the same ID, and all of them write to the topics.
func TestRestoredTopicIsMirrored(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	settings, asSource := withBackup(t)
	lost := mirrortest.StartSource(t, mirrortest.SourceConfig{Settings: settings}).World
	topics := []string{"local", "tiered", "split"}
	clustertest.CreateOnAll(lost, "local", 1)
	// The last transaction begins in a remote segment, and its marker is in the active one.
	clustertest.CreateOnAll(lost, "split", 1, "remote.storage.enable=true", "segment.ms=1")
	clustertest.CreateOnAll(lost, "tiered", 1, tiertest.Eager...)
	for _, topic := range topics {
		transact(lost, topic, "first")
	}
	tiertest.AwaitRemote(t, lost.Client, "tiered")
	lost.Await("the upload of the last transaction's record", func() bool {
		const latestTiered = -5
		return harness.Ask[*kmsg.ListOffsetsResponse](lost, requests.ListOffsets("split", latestTiered, 0)).Topics[0].Partitions[0].Offset == 2
	})
	awaitPoint(lost)
	lost.Nodes[0].Kill()

	m := mirrortest.Start(restore(t, asSource), 1)
	for _, topic := range topics {
		transact(m.Source.World, topic, "second")
	}
	m.Create(".*", ".*")
	m.MustBeEqual(topics...)
	m.Run(0, verify)
	m.Promote()
	for _, topic := range topics {
		transact(m.Target, topic, "third")
		txntest.MustHaveCommitted(m.Target, topic, "first", "second", "third")
	}
	// Remote segments keep their IDs in a restore, so the other topics share one on the source already.
	producers := make(map[int64]bool)
	for _, r := range mirrortest.Read(m.Target, "local", mirrortest.ReadUncommitted) {
		producers[r.ProducerID] = true
	}
	check.Equal(t, "the number of producer IDs", len(producers), 3)
}
