//go:build integration

package failover

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

func lastRelease(t *testing.T) string {
	releases := harness.Releases(t)
	return harness.Release(t, releases[len(releases)-1])
}

// Broker 1 is this build, broker 2 the last release and broker 3 Kafka. Each is the last
// leader once when all of them are killed, under each kind of controller.
func TestClusterOfMixedVersionsKeepsElectingLeaders(t *testing.T) {
	harness.Soak(t)
	for _, controller := range []string{"this build", "last release", "Kafka"} {
		t.Run(controller, func(t *testing.T) {
			kind := harness.Klamm
			if controller == "Kafka" {
				kind = harness.Kafka
			}
			nodes := harness.StartSplit(t, []harness.Kind{kind}, []harness.Kind{harness.Klamm, harness.Klamm, harness.Kafka}, "min.insync.replicas=2")
			released := []*harness.Node{nodes.Node(2)}
			if controller == "last release" {
				released = append(released, nodes.Controllers[0])
			}
			for _, n := range released {
				n.Stop()
				n.Use(lastRelease(t))
				n.Restart()
			}
			c := withTopic(t, nodes)
			for _, order := range [][]int32{{3, 2, 1}, {1, 3, 2}, {2, 1, 3}} {
				c.endInTurn((*harness.Node).Kill, order...)
				for _, id := range order {
					c.Node(id).Restart()
				}
				c.AwaitISR(topic, 1, 2, 3)
				c.write(10)
				c.MustHave(topic, c.values)
			}
		})
	}
}

// TestMeasureRestartOfAllNodes prints how long three combined nodes take after kill -9 until
// all partitions have a leader, with this build and with the last release.
func TestMeasureRestartOfAllNodes(t *testing.T) {
	harness.Soak(t)
	const partitions, trials = 300, 7
	for _, build := range [][2]string{{"this build", harness.Binary(t)}, {"last release", lastRelease(t)}} {
		t.Run(build[0], func(t *testing.T) {
			c := harness.NewWorld(t, harness.StartCluster(t, 3, "min.insync.replicas=2"), kgo.MetadataMinAge(10*time.Millisecond))
			c.Patience, c.Pause = time.Minute, 10*time.Millisecond
			for _, n := range c.Nodes {
				n.Use(build[1])
			}
			var assignment [][]int32
			for i := range int32(partitions) {
				assignment = append(assignment, []int32{i%3 + 1, (i+1)%3 + 1, (i+2)%3 + 1})
			}
			c.CreateOn(topic, assignment...)
			var took [2][]time.Duration
			for trial := range trials + 1 { // the first one changes the binary
				c.AwaitISR(topic, 1, 2, 3)
				c.Produce(topic, fmt.Sprint(trial))
				clustertest.Kill(c.Nodes...)
				began := time.Now()
				c.Restart()
				for i, client := range []*kgo.Client{c.NewClient(), c.Client} {
					c.Client = client
					c.Await("leaders", func() bool {
						all := c.Partitions(topic)
						return len(all) == partitions && !slices.ContainsFunc(all, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader < 0 })
					})
					took[i] = append(took[i], time.Since(began).Round(10*time.Millisecond))
				}
			}
			c.AwaitISR(topic, 1, 2, 3)
			if records := c.Count(topic); records != trials+1 {
				t.Errorf("the topic has %d of %d records", records, trials+1)
			}
			for i, client := range []string{"a new client", "a client with connections to the killed processes"} {
				sorted := slices.Sorted(slices.Values(took[i][1:]))
				t.Logf("%s: median %v of %v", client, sorted[trials/2], sorted)
			}
		})
	}
}
