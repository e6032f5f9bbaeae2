//go:build integration

package storage

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/protocol"
)

const (
	topic      = "t"
	eagerScrub = "klamm.scrub.interval.ms=100"
	noScrub    = "klamm.scrub.bytes.per.second=0"
)

var values = []string{"value-0", "value-1", "value-2", "value-3", "value-4"}

func startWithValues(t *testing.T, brokers int, settings ...string) *harness.World {
	t.Helper()
	t.Parallel()
	return withValues(t, harness.StartSplit(t, make([]harness.Kind, 1), make([]harness.Kind, brokers), append(settings, harness.WithMetrics)...))
}

func withValues(t *testing.T, c *harness.Cluster) *harness.World {
	t.Helper()
	w := harness.NewWorld(t, c, kgo.MetadataMinAge(50*time.Millisecond), kgo.ProducerBatchCompression(kgo.NoCompression()))
	w.Patience = 45 * time.Second
	w.CreateOn(topic, w.Others(0))
	w.AwaitISR(topic, w.Others(0)...)
	w.Produce(topic, values...)
	return w
}

// damage flips a bit of a record's value on a broker.
func damage(w *harness.World, id int32, value string) {
	w.T.Helper()
	for _, path := range w.Node(id).Segments(topic, 0) {
		data, _ := os.ReadFile(path)
		if at := bytes.Index(data, []byte(value)); at >= 0 {
			w.Node(id).FlipBit(path, int64(at))
			return
		}
	}
	w.T.Fatalf("broker %d does not have %s", id, value)
}

func awaitMetric(w *harness.World, id int32, name string, want float64) {
	w.T.Helper()
	w.Await(fmt.Sprintf("%s to be %v on broker %d", name, want, id), func() bool {
		series, ok := w.Node(id).Metrics()
		return ok && series[name] == want
	})
}

func awaitLeader(w *harness.World, id int32) {
	w.T.Helper()
	w.Await(fmt.Sprint("broker ", id, " to lead"), func() bool { return w.Leader(topic) == id })
}

func electPreferred(w *harness.World) protocol.Error {
	return protocol.Error(harness.Ask[*kmsg.ElectLeadersResponse](w, requests.ElectLeaders(requests.Preferred, topic, 0)).Topics[0].Partitions[0].ErrorCode)
}

func expectNotElectable(w *harness.World) {
	w.T.Helper()
	if code := electPreferred(w); code != protocol.ErrPreferredLeaderNotAvailable {
		w.T.Fatalf("preferred election: %v", code)
	}
}

// expectHealed checks that broker 1 can lead again, and that the replicas are equal.
func expectHealed(w *harness.World) {
	w.T.Helper()
	w.Await("a preferred election", func() bool { return electPreferred(w) == protocol.ErrElectionNotNeeded })
	w.AwaitISR(topic, w.Others(0)...)
	w.MustHave(topic, values)
	w.SameLogs(topic)
}

const (
	repairs   = "klamm_log_repairs_total"
	withdrawn = "klamm_replicas_withdrawn"
	damaged   = `klamm_log_damaged_offsets{partition="0",topic="t"}`
)

func TestHealingDamagedLeaderHandsOverAndHeals(t *testing.T) {
	w := startWithValues(t, 2, eagerScrub)
	damage(w, 1, values[2])
	awaitLeader(w, 2)
	awaitMetric(w, 1, repairs, 1)
	expectHealed(w)
}

func TestHealingAllReplicasDamagedInDifferentPlaces(t *testing.T) {
	w := startWithValues(t, 3, eagerScrub)
	for _, id := range w.Others(0) {
		damage(w, id, values[id])
	}
	for _, id := range w.Others(0) {
		awaitMetric(w, id, repairs, 1)
	}
	expectHealed(w)
}

// Both replicas have the same damage, but only broker 1 knows.
func TestHealingDamagedReplicaLeadsOnlyAsTheLastOne(t *testing.T) {
	leadAsLastOne(startWithValues(t, 2, noScrub))
}

func leadAsLastOne(w *harness.World) {
	w.Node(1).Stop()
	damage(w, 1, values[2])
	damage(w, 2, values[2])
	w.Node(1).Configure("klamm.scrub.bytes.per.second=10000000", eagerScrub)
	w.Node(1).Restart()
	awaitMetric(w, 1, withdrawn, 1)
	w.Node(1).Stop()
	w.Node(1).Configure(noScrub)
	w.Node(1).Restart()
	awaitMetric(w, 1, withdrawn, 1)
	w.AwaitISR(topic, 1, 2)
	expectNotElectable(w)

	w.Node(2).Stop()
	awaitLeader(w, 1)
	w.Produce(topic, "written to the damaged replica")
	awaitMetric(w, 1, damaged, 1)

	damage(w, 2, "walue-2") // flips the bit back
	w.Node(2).Restart()
	awaitMetric(w, 1, repairs, 1)
	expectHealed(w)
}

func TestHealingAmongOtherVersions(t *testing.T) {
	harness.Soak(t)
	t.Run("Kafka", func(t *testing.T) {
		leadAsLastOne(withValues(t, harness.StartSplit(t, []harness.Kind{harness.Kafka}, []harness.Kind{harness.Klamm, harness.Kafka},
			harness.WithMetrics, "initial.broker.registration.timeout.ms=180000")))
	})
	t.Run("previous release", func(t *testing.T) {
		c := harness.StartSplit(t, make([]harness.Kind, 1), make([]harness.Kind, 2), harness.WithMetrics)
		for _, id := range []int32{101, 2} {
			c.Node(id).Stop()
			c.Node(id).Use(harness.Released(t))
			c.Node(id).Restart()
		}
		leadAsLastOne(withValues(t, c))
	})
}

func TestHealingStuckFollowerRevealsDamageOfItsLeader(t *testing.T) {
	w := startWithValues(t, 3, noScrub)
	w.Node(3).Stop()
	w.Produce(topic, "without broker 3")
	damage(w, 1, "without broker 3")
	w.Node(3).Restart()
	awaitMetric(w, 1, repairs, 1)
	expectHealed(w)
}

func TestHealingShortenedLeaderDoesNotTruncateItsFollower(t *testing.T) {
	w := startWithValues(t, 2, noScrub)
	w.Node(2).Stop()
	w.Node(1).Stop()
	check.NoError(t, os.Truncate(w.Node(1).Segments(topic, 0)[0], 100))
	w.Node(1).Restart()
	w.Node(2).Restart()
	w.MustHave(topic, values)
	awaitMetric(w, 1, repairs, 1)
	expectHealed(w)
}

func TestHealingOnlyCopyIsKeptUntilTheOperatorDiscardsIt(t *testing.T) {
	w := startWithValues(t, 1, eagerScrub)
	damage(w, 1, values[2])
	awaitMetric(w, 1, damaged, 1)
	w.Logged(w.Node(1), "cannot repair a damaged replica")
	w.Node(1).Kill()
	w.Node(1).Restart()
	awaitMetric(w, 1, damaged, 1)
	check.WriteFile(t, w.Node(1).Data("t-0", "klamm.discard-damage"), "")
	awaitMetric(w, 1, damaged, 0)
	w.MustHave(topic, slices.Concat(values[:2], values[3:]))
}

func TestHealingRepairFromReplicaThatHasCompactedFurther(t *testing.T) {
	w := startWithValues(t, 2, eagerScrub, "log.cleaner.backoff.ms=50")
	w.Put(topic, "a=first", "b=only")
	w.Node(1).Stop()
	damage(w, 1, "first")
	w.SetTopicConfigs(topic, harness.EagerCompaction...)
	end := w.Put(topic, "a=second")
	w.Await("broker 2 to compact", func() bool { return w.Node(2).FirstDirtyOffset(topic) == end })
	w.Node(1).Restart()
	awaitMetric(w, 1, repairs, 1)
	w.Await("broker 1 to have both keys, compacted", func() bool {
		return slices.Equal(w.Pairs(1, topic), []string{"b=only", "a=second"})
	})
}
