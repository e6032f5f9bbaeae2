//go:build integration

package tiering

import (
	"os"
	"strings"
	"testing"

	"github.com/segmentio/kafka-go"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/remotetest"
)

const enableTiering = "topic alter events -c remote.storage.enable=true -c local.retention.ms=1"

// loseTiering offloads a record of the topic events, and then restores the metadata from before the
// topic was tiered.
func (s opShell) loseTiering() {
	n := s.Nodes[0]
	metadata, backup := n.Data("__cluster_metadata-0"), s.T.TempDir()
	s.run(true, "topic create events -p 1")
	n.Stop()
	check.NoError(s.T, os.CopyFS(backup, os.DirFS(metadata)))
	n.Restart()
	s.run(true, enableTiering)
	s.Produce("events", "kept")
	s.await("remote status --json", `"localStartOffset": 1,`)
	n.Stop()
	check.NoError(s.T, os.RemoveAll(metadata))
	check.NoError(s.T, os.CopyFS(metadata, os.DirFS(backup)))
	n.Restart()
}

func TestLostMetadataDoesNotGiveUpRemoteRecords(t *testing.T) {
	t.Parallel()
	s := opShell{World: harness.Start(t, opSettings(remotetest.New(t))...).World()}
	s.run(true, "feature upgrade klamm.remote.version=1 --yes")
	s.loseTiering()
	s.run(true, "topic consume events --exit-at-end", "kept")
	s.run(true, enableTiering)
	s.run(true, "topic consume events --exit-at-end", "kept")
}

func TestALostStoreIDIsReported(t *testing.T) {
	t.Parallel()
	bucket := remotetest.New(t)
	s := opShell{World: harness.Start(t, opSettings(bucket)...).World()}
	s.loseTiering()
	folder := bucket.StoreID()
	s.await("cluster health", "former store "+folder)
	s.await("cluster health", "events-0, because the metadata has no store ID")
	s.run(true, "topic delete-records events --before 1 --yes")
	bucket.RemoveAll(folder + "/")
	s.Await("both problems to end", func() bool {
		out, ok := s.try("cluster health --json")
		return ok && !strings.Contains(out, "remote_")
	})
}

func TestTieringAgainAfterADowngrade(t *testing.T) {
	t.Parallel()
	s := opShell{World: harness.Start(t, opSettings(remotetest.New(t))...).World()}
	s.tier("released")
	s.run(true, "topic alter events -c remote.storage.enable=false -c remote.log.delete.on.disable=true")
	s.run(true, "feature downgrade klamm.remote.version=0 --yes")
	s.run(true, "topic alter events -c remote.storage.enable=true")
	s.Produce("events", "kept")
	s.await("remote status --json", `"localStartOffset": 2,`)
	check.Equal(t, "records", s.Consume("events", 1)[0], "kept")
}

func TestAChangedURLGetsNoSecondMarker(t *testing.T) {
	t.Parallel()
	n, wrong := harness.Start(t, opSettings(remotetest.New(t))...), remotetest.New(t)
	s := opShell{World: n.World()}
	s.run(true, "topic create events -p 1 -c remote.storage.enable=true")
	s.await("remote status --json", `"remoteBytes": 0,`)
	n.Stop()
	n.Configure(opSettings(wrong)...)
	n.Restart()
	s.await("cluster health", "lacks this cluster's identity object")
}

// Some clients fail at batches that compaction has emptied, in whichever tier they are.
func TestConsumersGetNoEmptiedRemoteBatches(t *testing.T) {
	t.Parallel()
	for name, segmentBytes := range map[string]string{"one object": "1048576", "an object each": "100"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := harness.Start(t, opSettings(remotetest.New(t), "log.cleaner.backoff.ms=20")...)
			s := opShell{World: n.World()}
			s.run(true, "topic create events -p 1 -c cleanup.policy=compact -c min.cleanable.dirty.ratio=0 -c segment.ms=1")
			s.SetTopicConfigs("events", "internal.segment.bytes="+segmentBytes)
			for range 5 {
				n.World().Put("events", "k=v") // each producer's last batch leaves a header
			}
			s.Await("compaction", func() bool { return n.FirstDirtyOffset("events") >= 4 })
			s.run(true, "topic alter events -c cleanup.policy=delete -c remote.storage.enable=true -c local.retention.ms=1")
			s.await("remote status --json", `"localStartOffset": 5,`)
			conn, err := kafka.DialLeader(s.Within(), "tcp", n.Address, "events", 0)
			check.NoError(t, err)
			defer conn.Close()
			deadline, _ := s.Within().Deadline()
			check.NoError(t, conn.SetDeadline(deadline))
			m, err := conn.ReadMessage(1 << 20)
			check.NoError(t, err)
			check.Equal(t, "the first record is one that compaction has kept", m.Offset >= 3 && string(m.Value) == "v", true)
		})
	}
}
