//go:build integration

package distance

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/requests"
)

func TestMain(m *testing.M) { harness.WithNetwork(m) }

// Typical round trips between zones, regions and continents.
const (
	betweenZones      = 2 * time.Millisecond
	betweenRegions    = 30 * time.Millisecond
	betweenContinents = 100 * time.Millisecond
)

// atEachDistance runs a long test once for each round trip. The test gets the description of a
// cluster with three controllers and four brokers.
func atEachDistance(t *testing.T, test func(*testing.T, harness.Hosts)) {
	harness.Soak(t)
	t.Parallel()
	for _, roundTrip := range []time.Duration{betweenContinents, betweenRegions, betweenZones} {
		t.Run(roundTrip.String(), func(t *testing.T) {
			t.Parallel()
			test(t, harness.Hosts{Controllers: 3, Brokers: 4, Dynamic: true, RoundTrip: roundTrip})
		})
	}
}

// world is a cluster and its producers.
type world struct {
	*harness.World
	loads []*clustertest.Load
}

func newWorld(t *testing.T, c *harness.Cluster) *world {
	t.Helper()
	w := harness.NewWorld(t, c, kgo.MetadataMinAge(50*time.Millisecond))
	w.Patience, w.Pause = 90*time.Second, 50*time.Millisecond
	return &world{World: w}
}

func start(t *testing.T, hosts harness.Hosts) *world {
	t.Helper()
	c, _ := hosts.Start(t)
	return newWorld(t, c)
}

// startTwoBrokers starts two brokers that are far from each other, but near their controller.
func startTwoBrokers(t *testing.T, roundTrip time.Duration, settings ...string) *world {
	t.Helper()
	c, network := harness.Hosts{Controllers: 1, Brokers: 2, Settings: settings}.Start(t)
	network.SetRoundTrip(1, 2, roundTrip)
	return newWorld(t, c)
}

// create creates a topic with one partition.
func (w *world) create(topic string, minISR int, replicas ...int32) {
	w.T.Helper()
	clustertest.Create(w.World, requests.TopicOn(topic, [][]int32{replicas}, fmt.Sprint("min.insync.replicas=", minISR)))
	w.AwaitISR(topic, replicas...)
}

// acksOne are the options of a producer that does not wait for the high watermark.
var acksOne = []kgo.Opt{kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite()}

// writeSteadily sends a record to a topic every 2 ms, by default with acks=all. Each topic has its
// own client, so that the wait for one topic's followers does not pause the writes to another.
func (w *world) writeSteadily(topic string, opts ...kgo.Opt) *clustertest.Load {
	w.T.Helper()
	load := clustertest.StartLoad(w.World, topic, clustertest.LoadConfig{
		Pause:   2 * time.Millisecond,
		Options: append([]kgo.Opt{kgo.ProducerLinger(0)}, opts...),
	})
	load.AwaitMore(10)
	w.loads = append(w.loads, load)
	return load
}

// mustHaveAllRecords checks that the producers still succeed, stops them, and checks that each
// acknowledged record is there once.
func (w *world) mustHaveAllRecords() {
	w.T.Helper()
	for _, load := range w.loads {
		load.AwaitMore(10)
		load.MustHaveEachOnce()
	}
}

// partition returns a topic's partition as broker 1 knows it.
func (w *world) partition(topic string) kmsg.MetadataResponseTopicPartition {
	w.T.Helper()
	resp := harness.AskAt[*kmsg.MetadataResponse](w.World, 1, harness.MetadataRequest(topic))
	check.NoError(w.T, kerr.ErrorForCode(resp.Topics[0].ErrorCode))
	return resp.Topics[0].Partitions[0]
}

// run runs a klamm command against broker 1. It must succeed within Patience.
func (w *world) run(format string, args ...any) {
	w.T.Helper()
	words := append(strings.Fields(fmt.Sprintf(format, args...)), "-b", w.Node(1).Address)
	if out, err := exec.CommandContext(w.Within(), harness.Binary(w.T), words...).CombinedOutput(); err != nil {
		w.T.Fatalf("klamm %s: %v\n%s", strings.Join(words, " "), err, out)
	}
}
