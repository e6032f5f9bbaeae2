//go:build integration

package quorum

import (
	"os"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/protocol"
)

func withStore(t *testing.T) []string {
	return []string{"remote.log.storage.system.enable=true", "klamm.remote.url=file://" + t.TempDir()}
}

// tierTopic retries, because the controllers register the feature only after the first broker.
func tierTopic(w *harness.World, topic string) {
	w.CreateOn(topic, []int32{1})
	w.Await("the topic to be tiered", func() bool {
		_, _, ok := harness.Run(w.T, "config", "set", "topics/"+topic, "remote.storage.enable=true", "-b", w.Nodes[0].Address)
		return ok
	})
}

func storeOf(t *testing.T, path string) protocol.UUID {
	t.Helper()
	img, err := inspect.Load(path, inspect.At{})
	check.NoError(t, err)
	id, active := img.RemoteStore()
	check.Equal(t, "the feature is active", active, true)
	return id
}

func refusedWith(t *testing.T, want string, args ...string) {
	t.Helper()
	_, text, ok := harness.Run(t, args...)
	check.Equal(t, "success of "+strings.Join(args, " "), ok, false)
	check.Contains(t, text, want)
}

func TestRemoteFeatureSurvivesARecovery(t *testing.T) {
	t.Parallel()
	w := newWorld(t, harness.StartDynamic(t, 1, 1, 1, withStore(t)...))
	survivor, broker := w.Controllers[0], w.Nodes[0]
	tierTopic(w, "tiered")
	harness.MustRun(t, "quorum", "add", "102", "-b", broker.Address)
	broker.Stop()
	clustertest.Kill(w.Controllers...)
	store := storeOf(t, survivor.Data())
	check.Contains(t, string(check.ReadFile(t, survivor.Data("meta.properties"))), "\nversion=1+klamm.remote.version\n")
	for _, n := range []*harness.Node{survivor, broker} {
		refusedWith(t, "Kafka cannot read what klamm has tiered", "migrate", "revert", n.Config())
	}

	harness.MustRun(t, "metadata", "recover", "--yes", survivor.Data())
	survivor.Restart()
	w.Await("the recovery to be complete", func() bool {
		_, err := os.Stat(survivor.Data("__cluster_metadata-0", "metadata-recovered"))
		return os.IsNotExist(err)
	})
	broker.Configure("remote.log.storage.system.enable=false")
	broker.Refuses("klamm.remote.version")
	broker.Configure("remote.log.storage.system.enable=true")
	broker.Restart()
	check.Equal(t, "store", storeOf(t, survivor.Data()), store)
	check.Equal(t, "thousands of leader epochs", w.Partitions("tiered")[0].LeaderEpoch/1000, 1)

	downgrade := []string{"feature", "downgrade", "klamm.remote.version=0", "--yes", "-b", broker.Address}
	refusedWith(t, "These topics are tiered: tiered.", downgrade...)
	harness.MustRun(t, "topic", "delete", "tiered", "--yes", "-b", broker.Address)
	harness.MustRun(t, downgrade...)
	broker.Kill()
	survivor.Stop()
	check.Contains(t, string(check.ReadFile(t, survivor.Data("meta.properties"))), "\nversion=1\n")
	refusedWith(t, "since its last snapshot", "migrate", "revert", survivor.Config())
}

func TestBackupInABrokersFileKeepsTheRemoteFeature(t *testing.T) {
	t.Parallel()
	w := newWorld(t, harness.StartDynamic(t, 1, 0, 1, withStore(t)...))
	broker := w.Nodes[0]
	restartWith := func(setting string) {
		broker.Stop()
		broker.Configure(setting)
		broker.Restart()
	}
	restartWith("klamm.backup.interval.ms=200")
	w.Await("the backup to finalize the feature", func() bool {
		img, err := inspect.Load(broker.Data(), inspect.At{})
		return err == nil && img.RemoteStoreMarked()
	})
	downgrade := []string{"feature", "downgrade", "klamm.remote.version=0", "--yes", "-b", broker.Address}
	refusedWith(t, "The backup is on for these brokers", downgrade...)
	restartWith("klamm.backup.interval.ms=0")
	harness.MustRun(t, downgrade...)
}

var releasesWithoutTiering = []string{harness.FirstRelease, "5fcbb13"}

func TestEarlierReleaseCannotJoinATieredCluster(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	for _, commit := range releasesWithoutTiering {
		w := newWorld(t, harness.StartDynamic(t, 3, 1, 1, withStore(t)...))
		observer, broker := w.Controllers[3], w.Nodes[0]
		w.Await("the observer to register", func() bool {
			img, err := inspect.Load(w.Controllers[0].Data(), inspect.At{})
			if err != nil {
				return false
			}
			_, registered := img.Controller(104)
			return registered
		})
		observer.Stop() // before its directory refuses earlier releases
		tierTopic(w, "tiered")
		observer.Use(harness.Release(t, commit))
		observer.Launch()
		w.Logged(observer, "UNSUPPORTED_VERSION")
		refusedWith(t, "does not support klamm.remote.version", "quorum", "add", "104", "-b", broker.Address)
		broker.Stop()
		broker.Use(harness.Release(t, commit))
		broker.Refuses("UNSUPPORTED_VERSION")
	}
}

func TestEarlierReleaseStartsOnAVoterOnlyAfterTheFeatureIsLowered(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	for _, commit := range releasesWithoutTiering {
		w := newWorld(t, harness.StartDynamic(t, 1, 0, 1, withStore(t)...))
		voter, broker := w.Controllers[0], w.Nodes[0]
		tierTopic(w, "tiered")
		voter.Stop()
		voter.Use(harness.Release(t, commit))
		voter.Configure("remote.log.storage.system.enable=false")
		voter.Refuses("1+klamm.remote.version")
		voter.Use(harness.Binary(t))
		voter.Restart()
		harness.MustRun(t, "topic", "delete", "tiered", "--yes", "-b", broker.Address)
		harness.MustRun(t, "feature", "downgrade", "klamm.remote.version=0", "--yes", "-b", broker.Address)
		voter.Stop()
		voter.Use(harness.Release(t, commit))
		voter.Restart()
		w.CreateOn("later", []int32{1})
	}
}

func TestKafkaStartsAfterTheRemoteFeatureIsLowered(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	n := harness.Start(t, append(withStore(t), "metadata.log.max.snapshot.interval.ms=200")...)
	w := n.World()
	tierTopic(w, "once")
	w.SetTopicConfigs("once", "remote.storage.enable=false", "remote.log.delete.on.disable=true")
	harness.MustRun(t, "feature", "downgrade", "klamm.remote.version=0", "--yes", "-b", n.Address)
	w.Produce("once", "kept")
	lowered, err := inspect.Load(n.Data(), inspect.At{})
	check.NoError(t, err)
	w.Await("a snapshot", func() bool {
		q, err := inspect.LoadQuorum(n.Data())
		return err == nil && q.Snapshot.Offset > lowered.Offset()
	})
	n.Stop()
	harness.MustRun(t, "migrate", "revert", n.Config())
	n.Configure("remote.log.storage.system.enable=false")
	n.Become(harness.Kafka)
	n.Restart()
	w.MustHave("once", []string{"kept"})
}
