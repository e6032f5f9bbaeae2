//go:build integration

package replication

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/protocol"
)

// runTool runs one of Kafka's tools by its class, and returns what it printed.
func runTool(w *harness.World, class string, args ...string) string {
	w.T.Helper()
	return clustertest.Tool(w.T, "java", append([]string{"org.apache.kafka.tools." + class, "--bootstrap-server", clustertest.Servers(w)}, args...)...)
}

const (
	reassign = "reassign.ReassignPartitionsCommand"
	election = "LeaderElectionCommand"
)

// planFile writes a tool's JSON.
func planFile(w *harness.World, text string) string {
	w.T.Helper()
	path := filepath.Join(w.T.TempDir(), "plan.json")
	check.WriteFile(w.T, path, text)
	return path
}

// A partition with records is moved, grown, and shrunk.
func TestReassignment(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	w := start(t, "log.segment.delete.delay.ms=500")
	runTool(w, "TopicCommand", "--create", "--topic", "t", "--replica-assignment", "1:2")
	acked := clustertest.Numbered("r", 200)
	w.Produce("t", acked...)
	for _, step := range []struct {
		to  string
		isr []int32
	}{
		{"[3]", []int32{3}},
		{"[2,3,1]", []int32{1, 2, 3}},
		{"[1,2]", []int32{1, 2}},
	} {
		plan := planFile(w, fmt.Sprintf(`{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":%s}]}`, step.to))
		check.Contains(w.T, runTool(w, reassign, "--execute", "--reassignment-json-file", plan), "Successfully started partition reassignment for t-0")
		w.Await("the reassignment to "+step.to, func() bool {
			return strings.Contains(runTool(w, reassign, "--verify", "--reassignment-json-file", plan), "Reassignment of partition t-0 is completed.")
		})
		check.Contains(w.T, runTool(w, reassign, "--list"), "No partition reassignments found.")
		w.AwaitISR("t", step.isr...)
		more := clustertest.Numbered("to"+step.to, 20)
		w.Produce("t", more...)
		acked = append(acked, more...)
		// A removed replica leaves no files.
		for id := range int32(3) {
			if slices.Contains(step.isr, id+1) {
				continue
			}
			w.Await(fmt.Sprintf("node %d to let its replica go", id+1), func() bool { return len(w.Logs(int(id), "t")) == 0 })
		}
	}
	w.MustHave("t", acked)
}

// A reassignment to a broker that is down waits for it (B090). The tool refuses a fenced broker, so
// the failure must not be detected too soon. Meanwhile the controller accepts a config for that
// broker, and the other brokers refuse it (B095).
func TestReassignmentWaits(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	w := start(t, "klamm.fast.failure.detection=false", "broker.session.timeout.ms=60000")
	runTool(w, "TopicCommand", "--create", "--topic", "t", "--replica-assignment", "1:2")
	w.Produce("t", clustertest.Numbered("r", 20)...)
	w.Node(3).Kill()
	plan := planFile(w, `{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[1,3]}]}`)
	runTool(w, reassign, "--execute", "--reassignment-json-file", plan)
	check.Contains(w.T, runTool(w, reassign, "--list"), "t-0: replicas: 1,3,2. adding: 3. removing: 2.")
	if code := setConfig(w, w.Client.Broker(1), kmsg.ConfigResourceTypeBroker, "3", rate, "1000000"); code != protocol.ErrInvalidRequest {
		t.Errorf("broker 1 answers %v for broker 3", code)
	}
	// There may be another controller now.
	controller := w.NewClient(kgo.SeedBrokers(w.Node(w.Controller()).Controller)).SeedBrokers()[0]
	if code := setConfig(w, controller, kmsg.ConfigResourceTypeBroker, "3", rate, "1000000"); code != protocol.None {
		t.Errorf("the controller answers %v for broker 3", code)
	}
	w.Node(3).Restart()
	w.AwaitISR("t", 1, 3)
	if got := dynamicConfigs(w, 3, kmsg.ConfigResourceTypeBroker, "3")[rate]; got != "1000000" {
		t.Errorf("%s is %q", rate, got)
	}
}

const rate = "leader.replication.throttled.rate"

// dynamicConfigs returns a resource's dynamic configs, as one broker reports them.
func dynamicConfigs(w *harness.World, at int32, kind kmsg.ConfigResourceType, resource string) map[string]string {
	w.T.Helper()
	resp, err := w.Client.Broker(int(at)).Request(w.Within(), requests.DescribeConfigs(kind, resource))
	check.NoError(w.T, err)
	set := make(map[string]string)
	for _, c := range resp.(*kmsg.DescribeConfigsResponse).Resources[0].Configs {
		if c.Source == kmsg.ConfigSourceDynamicTopicConfig || c.Source == kmsg.ConfigSourceDynamicBrokerConfig {
			set[c.Name] = *c.Value
		}
	}
	return set
}

// A second reassignment overrides a throttled one. Once it has ended, neither throttle remains
// (B096). A plan with an unknown topic starts none of its moves (B192).
func TestReassignmentThrottled(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	w := start(t)
	runTool(w, "TopicCommand", "--create", "--topic", "t", "--replica-assignment", "1:2")
	w.Produce("t", clustertest.Numbered("r", 20)...)
	plan := func(replicas string) string {
		return planFile(w, fmt.Sprintf(`{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":%s}]}`, replicas))
	}
	args := append([]string{"java", "org.apache.kafka.tools." + reassign, "--bootstrap-server", strings.Join(w.Bootstrap(), ","), "--execute", "--reassignment-json-file"},
		planFile(w, `{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[1,3]},{"topic":"missing","partition":0,"replicas":[1,3]}]}`))
	out, err := check.Command(t, harness.KafkaTools(t), args...).CombinedOutput()
	if err == nil {
		t.Errorf("a plan with a missing topic is executed:\n%s", out)
	}
	check.Contains(w.T, string(out), "UnknownTopicOrPartition")
	w.AwaitISR("t", 1, 2)

	runTool(w, reassign, "--execute", "--reassignment-json-file", plan("[1,3]"), "--throttle", "1000000")
	runTool(w, reassign, "--execute", "--additional", "--reassignment-json-file", plan("[3,2]"), "--throttle", "2000000")
	w.Await("the throttle of the second", func() bool { return dynamicConfigs(w, 3, kmsg.ConfigResourceTypeBroker, "3")[rate] == "2000000" })
	w.AwaitISR("t", 2, 3)
	check.Contains(w.T, runTool(w, reassign, "--verify", "--reassignment-json-file", plan("[3,2]")), "Reassignment of partition t-0 is completed.")
	for id := range int32(3) {
		broker := strconv.Itoa(int(id + 1))
		w.Await("no throttles at "+broker, func() bool {
			return len(dynamicConfigs(w, id+1, kmsg.ConfigResourceTypeTopic, "t"))+len(dynamicConfigs(w, id+1, kmsg.ConfigResourceTypeBroker, broker)) == 0
		})
	}
}

// Cancelling a move that cannot finish restores the replicas and the ISR.
func TestReassignmentCancelled(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	// The tool refuses a fenced broker, so the session of the dead one must outlast the test.
	w := start(t, "klamm.fast.failure.detection=false", "broker.session.timeout.ms=600000")
	runTool(w, "TopicCommand", "--create", "--topic", "t", "--replica-assignment", "1:2")
	w.Produce("t", clustertest.Numbered("r", 20)...)
	w.Node(3).Kill()
	plan := planFile(w, `{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[1,3]}]}`)
	runTool(w, reassign, "--execute", "--reassignment-json-file", plan)
	// Without this the tool would go on to lift the throttles of a broker that is gone.
	check.Contains(w.T, runTool(w, reassign, "--cancel", "--preserve-throttles", "--reassignment-json-file", plan), "Successfully cancelled partition reassignment")
	check.Contains(w.T, runTool(w, reassign, "--list"), "No partition reassignments found.")
	w.AwaitISR("t", 1, 2)
}

// A preferred election returns the leaderships that a failure has moved.
func TestPreferredElection(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	w := start(t)
	runTool(w, "TopicCommand", "--create", "--topic", "t", "--replica-assignment", "1:2:3,2:3:1,3:1:2")
	w.AwaitISR("t", 1, 2, 3)
	w.Node(1).Kill()
	w.AwaitISR("t", 2, 3)
	w.Node(1).Restart()
	w.AwaitISR("t", 1, 2, 3)
	if p := w.Partitions("t")[0]; p.Leader == 1 {
		t.Fatalf("partition 0 is led by 1 already: %+v", p)
	}
	check.Contains(w.T, runTool(w, election, "--election-type", "preferred", "--topic", "t", "--partition", "0"),
		"Successfully completed leader election (PREFERRED) for partitions t-0")
	check.Contains(w.T, runTool(w, election, "--election-type", "preferred", "--topic", "t", "--partition", "0"),
		"Valid replica already elected for partitions t-0")
	w.Await("the election at a broker", func() bool { return w.Partitions("t")[0].Leader == 1 })
}

// With auto.leader.rebalance.enable, leaderships return without a request.
func TestRebalance(t *testing.T) {
	t.Parallel()
	w := start(t, "leader.imbalance.check.interval.seconds=1")
	w.Create("t", 6)
	w.AwaitISR("t", 1, 2, 3)
	before := leadersOf(w, "t")
	w.Node(2).Kill()
	w.AwaitISR("t", 1, 3)
	w.Node(2).Restart()
	w.AwaitISR("t", 1, 2, 3)
	w.Await("leaders as before", func() bool { return slices.Equal(leadersOf(w, "t"), before) })
}

// leadersOf returns the leaders of a topic's partitions.
func leadersOf(w *harness.World, topic string) []int32 {
	w.T.Helper()
	parts := w.Partitions(topic)
	out := make([]int32, len(parts))
	for _, p := range parts {
		out[p.Partition] = p.Leader
	}
	return out
}

// kcat writes to and reads from a topic whose leader dies meanwhile.
func TestKcatOverFailover(t *testing.T) {
	t.Parallel()
	kcat := harness.Need(t, "kcat", "apt-get install kcat")
	w := start(t)
	w.Create("t", 1)
	w.AwaitISR("t", 1, 2, 3)
	produce := check.Command(t, kcat, "-P", "-b", strings.Join(w.Bootstrap(), ","), "-t", "t", "-X", "acks=all", "-X", "linger.ms=0")
	in, err := produce.StdinPipe()
	check.NoError(t, err)
	var said strings.Builder
	produce.Stderr = &said
	check.NoError(t, produce.Start())
	victim := w.Leader("t")
	values := clustertest.Numbered("k", 200)
	for i, v := range values {
		if i == 100 {
			w.Node(victim).Kill()
		}
		if _, err := fmt.Fprintln(in, v); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Millisecond) // paces the input, so that some of it comes before, some after
	}
	check.NoError(t, in.Close())
	if err := produce.Wait(); err != nil {
		t.Fatalf("kcat: %v\n%s", err, said.String())
	}
	out, err := check.Command(t, kcat, "-q", "-C", "-b", strings.Join(w.Bootstrap(), ","), "-t", "t", "-o", "beginning", "-e").Output()
	check.NoError(t, err)
	got := strings.Fields(string(out))
	for _, v := range values {
		if !slices.Contains(got, v) {
			t.Errorf("%s is missing", v)
		}
	}
}

// The first write to a new topic waits for no fetch that is under way elsewhere.
func TestFirstWriteToNewTopic(t *testing.T) {
	t.Parallel()
	w := start(t)
	w.Create("old", 3)
	w.AwaitISR("old", 1, 2, 3)
	w.Produce("old", "a", "b", "c")
	var took []time.Duration
	for i := range 10 {
		topic := fmt.Sprint("new-", i)
		w.Create(topic, 1)
		w.AwaitISR(topic, 1, 2, 3)
		client := w.NewClient()
		check.NoError(t, client.ProduceSync(w.Within(), &kgo.Record{Topic: "old", Value: []byte("warm")}).FirstErr())
		began := time.Now()
		check.NoError(t, client.ProduceSync(w.Within(), &kgo.Record{Topic: topic, Value: []byte("v")}).FirstErr())
		took = append(took, time.Since(began))
	}
	t.Logf("first acks=all write to a new topic: %s", summary(took))
}
