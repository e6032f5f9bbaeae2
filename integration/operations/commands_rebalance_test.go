//go:build integration

package operations

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

// startRacks starts a controller and a broker for each letter, which is its rack.
func startRacks(t *testing.T, racks string, settings ...string) shell {
	t.Parallel()
	c := harness.StartSplit(t, []harness.Kind{""}, make([]harness.Kind, len(racks)), append(settings, "broker.heartbeat.interval.ms=500")...)
	for i, n := range c.Nodes {
		n.Stop()
		n.Configure("broker.rack=" + racks[i:i+1])
		n.Launch()
	}
	for _, n := range c.Nodes {
		n.Await()
	}
	s := newShell(harness.NewWorld(t, c))
	s.expect(0, "cluster health --wait 2m")
	return s
}

// replicas counts a topic's replicas on each broker.
func (s shell) replicas(topic string) []int {
	counts := make([]int, len(s.Nodes))
	for _, p := range s.Partitions(topic) {
		for _, id := range p.Replicas {
			counts[id-1]++
		}
	}
	return counts
}

func (s shell) awaitReplicas(topic string, want ...int) {
	s.T.Helper()
	s.Await(fmt.Sprintf("%v replicas of %s", want, topic), func() bool { return slices.Equal(s.replicas(topic), want) })
}

func (s shell) awaitNoThrottle(topic string) {
	s.T.Helper()
	s.Await("the throttles to go", func() bool {
		return !s.run("reassign status").has("throttle") && !s.run("config describe topics/"+topic).has("throttled")
	})
}

// load produces numbered lines until stop is called, which returns their count.
func (s shell) load(topic string) (stop func() int) {
	producer := s.command("topic produce " + topic + " -K :")
	var stderr strings.Builder
	producer.Stdin, producer.Stderr = nil, &stderr
	in, err := producer.StdinPipe()
	check.NoError(s.T, errors.Join(err, producer.Start()))
	ctx, cancel := context.WithCancel(s.T.Context())
	sent := make(chan int, 1)
	go func() {
		count := 0
		for ; wait.Sleep(ctx, 2*time.Millisecond); count++ {
			fmt.Fprintf(in, "%d:%[1]d\n", count)
		}
		sent <- count
	}()
	return func() int {
		cancel()
		count := <-sent
		if err := errors.Join(in.Close(), producer.Wait()); err != nil {
			s.T.Fatalf("the producer: %v: %s", err, &stderr)
		}
		return count
	}
}

func TestRebalanceAndDecommissionLoseNoRecord(t *testing.T) {
	s := startRacks(t, "abca", "min.insync.replicas=2")
	s.CreateOn("t", slices.Repeat([][]int32{{1, 2, 3}}, 8)...)
	stop := s.load("t")

	s.await(0, "cluster rebalance --dry-run", "1 a running 8 -> 4 8 -> 2 ", "4 a running 0 -> 4 0 -> 2 ", "4 replica(s)")
	s.expect(1, "cluster rebalance", "nothing was changed")
	s.expect(0, "cluster rebalance --yes", "completed 6 reassignment(s)")
	s.awaitReplicas("t", 4, 8, 8, 4)
	s.Await("the preferred leaders", func() bool {
		return !slices.ContainsFunc(s.Partitions("t"), func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader != p.Replicas[0] })
	})
	s.awaitNoThrottle("t")
	s.expect(0, "cluster rebalance --dry-run", "0 partition(s) change")

	s.expect(1, "broker decommission 1 2 --yes", "has 3 replicas", "add a broker first")
	s.expect(1, "broker decommission 9 --yes", "the cluster has no broker 9")
	s.expect(0, "broker decommission 1 --yes", "broker 1 is empty; stop it")
	s.awaitReplicas("t", 0, 8, 8, 8)
	s.await(0, "cluster rebalance --dry-run", "1 a cordoned 0 -> 0", "klamm config unset brokers/1 cordoned.log.dirs")
	s.Await("the controller to keep new topics off the broker", func() bool {
		req := &kmsg.CreateTopicsRequest{TimeoutMillis: 30_000, ValidateOnly: true, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "later", NumPartitions: 1, ReplicationFactor: 4}}}
		return protocol.Error(harness.Ask[*kmsg.CreateTopicsResponse](s.World, req).Topics[0].ErrorCode) == protocol.ErrInvalidReplicationFactor
	})
	s.Node(1).Stop()
	s.await(1, "cluster health", "problem: broker 1 is down")
	s.expect(0, "broker decommission 1 --yes", "unregistered broker 1")
	s.expect(0, "cluster health --wait 2m", "running brokers 2,3,4\n")
	s.awaitNoThrottle("t")

	want := strings.Fields(numbers(0, stop()-1))
	got := strings.Fields(s.expect(0, "topic consume t -e"))
	slices.Sort(want)
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("%d records were produced and %d consumed, or others", len(want), len(got))
	}
	s.expect(0, "replicas verify t")
}

func TestKilledDecommissionIsResumed(t *testing.T) {
	s := startRacks(t, "aaa")
	s.CreateOn("t", []int32{1, 2}, []int32{2, 1})
	s.typing(strings.Repeat(strings.Repeat("x", 50_000)+"\n", 400)).expect(0, "topic produce t -p 0")

	slow := s.command("broker decommission 1 --throttle 1kB --yes")
	check.NoError(t, slow.Start())
	s.await(0, "reassign status", "\nt 0 ", "broker 3 has a follower throttle of 1000 bytes/s")
	if err := slow.Process.Kill(); err != nil || slow.Wait() == nil {
		t.Fatal("the throttled decommission was not killed: ", err)
	}
	s.expect(0, "cluster health", "healthy true")
	s.expect(0, "broker decommission 1 --dry-run", " 3,2 19.1 MiB in progress\n")
	s.expect(0, "broker decommission 1 --throttle 1GiB --yes", "broker 1 is empty")
	s.awaitReplicas("t", 0, 2, 2)
	s.awaitNoThrottle("t")
	s.expect(0, "replicas verify t")
}

func TestDeadBrokerIsReportedAndReplaced(t *testing.T) {
	s := startRacks(t, "aaa", "min.insync.replicas=2")
	s.CreateOn("pair", []int32{1, 2})
	s.CreateOn("single", []int32{1})
	s.Produce("pair", "x")
	s.Node(1).Kill()
	s.await(1, "cluster health", "broker 1 is down", "offline partitions: 1, such as single-0", "under min ISR partitions: 1, such as pair-0")
	s.await(1, "topic describe single", "it has no leader")
	s.await(1, "cluster rebalance --yes", "broker 1 has replicas and is down")
	s.expect(1, "broker decommission 1 --yes", "single-0 has no leader to copy from")
	s.expect(0, "topic delete single --yes")

	// An operator's permanent throttle is neither replaced nor removed.
	s.expect(0, "config set topics/pair follower.replication.throttled.replicas=*")
	s.await(0, "config describe topics/pair", "throttled")
	s.await(1, "broker decommission 1 --yes", "pass --throttle 0")
	s.expect(0, "broker decommission 1 --yes --throttle 0", "unregistered broker 1")
	s.expect(0, "config describe topics/pair", "throttled")
	s.expect(0, "cluster health --wait 2m")
	s.prints("topic consume pair -e", "x\n")

	s.Controllers[0].Kill()
	s.expect(1, "cluster health", "check that a majority of the voters is running")
}

func TestLargePlanRunsInWaves(t *testing.T) {
	harness.Soak(t)
	s := startRacks(t, "aaa")
	s.CreateOn("t", slices.Repeat([][]int32{{1, 2}}, 3000)...)
	s.await(0, "cluster rebalance --dry-run", "2000 replica(s)", "smaller ones")
	s.expect(0, "cluster rebalance --yes")
	s.awaitReplicas("t", 2000, 2000, 2000)
	s.awaitNoThrottle("t")
}
