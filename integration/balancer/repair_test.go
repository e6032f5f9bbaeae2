//go:build integration

package balancer

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/internal/cluster/balancerstate"
)

func TestDeadBrokersReplicasAreReplaced(t *testing.T) {
	t.Parallel()
	w := newWorld(t, harness.StartLed(t, 4, small...))
	w.CreateOn("orders", []int32{4, 1, 2}, []int32{2, 3, 4}, []int32{1, 2, 3})
	w.CreateOn("audit", []int32{4})
	load := clustertest.StartLoad(w.World, "orders", clustertest.LoadConfig{Pause: time.Millisecond})
	load.AwaitMore(100)
	w.enable(balancerstate.Off, config.BalancerReplaceAfterKey+"=1000")
	w.Node(4).Kill()
	w.awaitOutput("balancer status", "planned")
	w.run("balancer status", "Mode: off. Broker 4 has been down for", "The mode full would do this", "blocked: audit-0 has its only replica")

	w.run("balancer pause --for 4h", "paused the balancer until")
	w.run("config set brokers klamm.balancer.mode=repair")
	w.awaitOutput("balancer status", "Mode: repair. Paused until")
	check.Equal(t, "moves during the pause", w.moves(), 0)
	w.run("balancer resume")
	w.awaitOutput("cluster health", "the balancer is blocked for 1 partition(s) (repair): audit-0 has its only replica")
	w.run("topic delete audit --yes")
	w.awaitRepair(4)
	load.AwaitMore(100)
	load.MustHaveEachOnce()
	w.run("metadata history orders-1", "balancer: broker 4 down for")
	w.run("balancer status", "No replica needs to move.")
}

// The brokers have only ClusterAction.
func TestRepairNeedsNoFurtherPermission(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	w := newWorld(t, harness.StartProduction(t, 4))
	w.CreateOn("orders", []int32{4, 1, 2}, []int32{2, 3, 4})
	w.Produce("orders", "a", "b")
	w.enable(balancerstate.RepairOnly)
	w.Node(4).Kill()
	w.awaitRepair(4)
	w.MustHave("orders", []string{"a", "b"})
}

// Java's producer numbers its records, and commits a transaction every 100 ms. kcat reads the committed ones meanwhile.
func TestOneOfFiveBrokersIsKilledUnderTransactions(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	const records = 30_000
	w := newWorld(t, harness.StartLed(t, 5, small...))
	w.Create("orders", 10)
	w.enable(balancerstate.Full, config.BalancerReplaceAfterKey+"=5000")
	servers := clustertest.Servers(w.World)
	var produced, consumed strings.Builder
	producer := check.Command(t, harness.KafkaTools(t), "producer-perf-test", "--bootstrap-server", servers, "--topic", "orders", "--payload-monotonic",
		"--num-records", strconv.Itoa(records), "--throughput", "1000", "--transactional-id", "writer", "--transaction-duration-ms", "100")
	consumer := check.Command(t, harness.Need(t, "kcat", "apt-get install kcat"), "-C", "-q", "-E", "-b", servers, "-t", "orders", "-o", "beginning",
		"-X", "isolation.level=read_committed", "-c", strconv.Itoa(records))
	producer.Stdout, producer.Stderr, consumer.Stdout = &produced, &produced, &consumed
	check.NoError(t, producer.Start())
	check.NoError(t, consumer.Start())
	w.Await("the first records", func() bool { return w.Count("orders") > records/10 })

	w.Node(4).Kill()
	killed := time.Now()
	w.awaitRepair(4)
	t.Logf("all replicas are in sync %v after the kill, with a delay of 5 s and %d of %d records written", time.Since(killed), w.Count("orders"), records)
	if err := producer.Wait(); err != nil {
		t.Fatalf("the producer: %v\n%s", err, check.Clip(produced.String()))
	}
	check.NoError(t, consumer.Wait())
	var want []string
	for i := range records {
		want = append(want, fmt.Sprint(i))
	}
	slices.Sort(want)
	afterwards := check.Output(t, "", "kcat", "-C", "-q", "-E", "-e", "-b", w.Node(1).Address, "-t", "orders", "-X", "isolation.level=read_committed")
	for when, values := range map[string]string{"during the repair": consumed.String(), "afterwards": afterwards} {
		if got := slices.Sorted(strings.FieldsSeq(values)); !slices.Equal(got, want) {
			t.Errorf("kcat has read %d records %s, and not each of %d once", len(got), when, records)
		}
	}
}

func TestDecommissionTakesOverARepairAtItsOwnRate(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	w := newWorld(t, harness.StartLed(t, 4, small...))
	w.CreateOn("orders", []int32{1, 2, 4})
	w.fill("orders", 1, 64<<20)
	w.enable(balancerstate.RepairOnly, config.BalancerRateKey+"=1024")
	w.Node(4).Kill()
	w.awaitOutput("reassign status", "(balancer: repair)")
	w.run("broker decommission 4 --dry-run", "takes over 1 move(s) from the balancer")
	w.run("broker decommission 4 --yes")
	w.awaitRepair(4)
	w.run("metadata history --fields", "an operator takes over from the balancer")
}

func TestKafkasToolsListAndCancelAMove(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	w := newWorld(t, harness.StartLed(t, 4, small...))
	w.CreateOn("orders", []int32{1, 2, 4})
	w.fill("orders", 1, 32<<20)
	w.enable(balancerstate.RepairOnly, config.BalancerIntervalKey+"=2000", config.BalancerRateKey+"=100000")
	w.Node(4).Kill()
	w.awaitOutput("reassign status", "(balancer: repair)")
	w.run("reassign status", "the balancer limits each broker to 100000 bytes/s")
	w.CreateOn("other", []int32{1, 2})
	w.run("partition move other/0 --to 1,3 --dry-run", "the balancer is moving 1 partition(s)", "97.7 KiB/s")
	w.run("partition move other/0 --to 1,3 --yes")
	if status := w.run("reassign status", "(balancer: repair)"); strings.Contains(status, "throttle of") {
		t.Errorf("the plan has left its throttle behind:\n%s", status)
	}
	tool := func(name string, args ...string) string {
		return clustertest.Tool(t, name, append(args, "--bootstrap-server", w.Node(1).Address)...)
	}
	check.Contains(t, tool("reassign-partitions", "--list"), "orders-0", "adding: 3", "removing: 4")
	if configs := tool("configs", "--describe", "--topic", "orders"); strings.Contains(configs, "throttled") {
		t.Errorf("the topic has a throttle:\n%s", configs)
	}
	plan := t.TempDir() + "/plan.json"
	check.WriteFile(t, plan, `{"version":1,"partitions":[{"topic":"orders","partition":0,"replicas":[1,2,3]}]}`)
	check.Contains(t, tool("reassign-partitions", "--cancel", "--preserve-throttles", "--reassignment-json-file", plan), "Successfully cancelled")
	w.awaitOutput("balancer status", "waiting: orders-0 was taken over by an operator")
	check.Equal(t, "replicas", fmt.Sprint(slices.Sorted(slices.Values(w.Partitions("orders")[0].Replicas))), "[1 2 4]")
}

// Two of five brokers are a wide outage, until the first has been replaced.
func TestSecondBrokerThatDiesDuringARepairIsRepairedToo(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	w := newWorld(t, harness.StartLed(t, 5, small...))
	w.CreateOn("orders", []int32{1, 5, 4})
	w.fill("orders", 1, 16<<20)
	w.enable(balancerstate.RepairOnly, config.BalancerRateKey+"=1024")
	w.Node(4).Kill()
	w.awaitOutput("reassign status", "(balancer: repair)")
	w.Node(5).Kill()
	w.AwaitISR("orders", 1)
	w.configure(config.BalancerRateKey + "=50000000")
	w.awaitRepair(4)
	w.awaitRepair(5)
}

func TestBusyPartitionIsRepairedWhileOthersUseTheWholeRate(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	w := newWorld(t, harness.StartLed(t, 4, small...))
	w.CreateOn("bulk", []int32{1, 2, 4})
	w.CreateOn("busy", []int32{1, 2, 4})
	w.fill("bulk", 1, 256<<20) // 20 minutes at this rate
	client := w.NewClient(kgo.ProducerLinger(0))
	done := make(chan struct{})
	t.Cleanup(func() { <-done })
	go func() {
		defer close(done)
		for t.Context().Err() == nil {
			client.Produce(t.Context(), &kgo.Record{Topic: "busy", Value: []byte("steady")}, nil)
			time.Sleep(3 * time.Millisecond)
		}
	}()
	w.enable(balancerstate.RepairOnly, config.BalancerRateKey+"=200000")
	w.Node(4).Kill()
	w.Await("the repair of the busy partition", func() bool { return !slices.Contains(w.Partitions("busy")[0].Replicas, 4) })
	w.run("reassign status", "bulk", "(balancer: repair)")
}

// At the operator's rate, the copy would take over ten minutes.
func TestThrottleWithoutReplicasDoesNotLimitARepair(t *testing.T) {
	t.Parallel()
	w := newWorld(t, harness.StartLed(t, 4, small...))
	w.CreateOn("orders", []int32{1, 2, 4})
	w.fill("orders", 1, 64<<20)
	w.enable(balancerstate.RepairOnly, "leader.replication.throttled.rate=1000", "follower.replication.throttled.rate=1000")
	w.Node(4).Kill()
	w.awaitRepair(4)
}
