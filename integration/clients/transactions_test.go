//go:build integration

package clients

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/tiertest"
	"github.com/klamm/klamm/integration/internal/txntest"
)

// transactionalClients are scripts that take the bootstrap servers as their argument,
// and one command on each line of standard input:
//
//	producer NAME ID                 creates a producer with a transactional ID
//	begin|commit|abort NAME
//	send NAME TOPIC PARTITION VALUE  waits for the acknowledgement
//	subscribe GROUP TOPIC            creates the read_committed consumer
//	poll COUNT                       prints the values of the next records
//	offset NAME OFFSET               adds the consumer's offset for partition 0
//
// Each command prints one line: "ok" and its results, or "error" and the reason.
var transactionalClients = []struct {
	name   string
	script script
	fenced string // in the error of a fenced producer's commit
}{
	{"confluent-kafka-python", python("confluent_txn.py"), "_FENCED"},
	{"aiokafka", python("aio_txn.py"), "ProducerFenced"},
	{"kafkajs", javascript("kafkajs_txn.js"), "INVALID_PRODUCER_EPOCH"},
}

var transactionSettings = []string{"group.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3"}

func TestTransactionsOnOneNode(t *testing.T) {
	t.Parallel()
	for _, c := range transactionalClients {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			w := harness.Start(t, transactionSettings...).World()
			transact(w, c.script, c.fenced, []int32{1}, []int32{1})
		})
	}
}

func TestTransactionsOnThreeNodes(t *testing.T) {
	harness.Soak(t)
	for _, c := range transactionalClients {
		t.Run(c.name, func(t *testing.T) {
			w := harness.NewWorld(t, harness.StartCluster(t, 3, transactionSettings...))
			transact(w, c.script, c.fenced, []int32{1, 2, 3}, []int32{2, 3, 1})
		})
	}
}

// transact commits, aborts and is fenced in the topic "in", which the client's consumer
// reads. It then writes to "out" together with that consumer's offset.
func transact(w *harness.World, s script, fenced string, replicas ...[]int32) {
	t := w.T
	for _, topic := range []string{"in", "out"} {
		w.CreateOn(topic, replicas...)
		w.AwaitISR(topic, replicas[0]...)
	}
	c := startCommands(t, s, strings.Join(w.Bootstrap(), ","))
	write := func(producer, topic, value string) {
		t.Helper()
		c.must("begin "+producer, "send "+producer+" "+topic+" 0 "+value+"0", "send "+producer+" "+topic+" 1 "+value+"1")
	}

	c.must("producer first app")
	write("first", "in", "a")
	c.must("commit first")
	write("first", "in", "aborted")
	c.must("abort first")
	write("first", "in", "b")
	c.must("commit first")
	tiertest.BeforeRead(t, w.Client, "in")
	write("first", "in", "open")
	c.must("subscribe group in")
	c.mustPoll("a0", "a1", "b0", "b1")

	c.must("producer second app")
	write("second", "in", "c") // kafkajs fences only when it begins
	if response := c.do("commit first"); !strings.HasPrefix(response, "error") || !strings.Contains(response, fenced) {
		t.Errorf("the commit of a fenced producer returned %q, want an error with %s", response, fenced)
	}
	c.must("commit second")
	c.mustPoll("c0", "c1")

	write("second", "out", "d")
	c.must("offset second 1", "commit second")
	if got := w.CommittedFor("group", "in"); got != 1 {
		t.Errorf("the group has offset %d after a commit of offset 1", got)
	}
	write("second", "out", "aborted")
	c.must("offset second 5", "abort second")
	if got := w.CommittedFor("group", "in"); got != 1 {
		t.Errorf("the group has offset %d after an abort of offset 5, want 1", got)
	}
	txntest.MustHaveCommitted(w, "in", "a0", "b0", "c0", "a1", "b1", "c1")
	txntest.MustHaveCommitted(w, "out", "d0", "d1")
}

// commands is a running script of transactionalClients.
type commands struct {
	t         *testing.T
	process   *harness.Process
	responses chan string
}

func startCommands(t *testing.T, s script, bootstrap string) *commands {
	t.Helper()
	c := &commands{t: t, responses: make(chan string, 1)}
	c.process = harness.StartProcess(t, s.file, s.words(t, bootstrap), func(line string) { c.responses <- line })
	return c
}

func (c *commands) do(command string) string {
	c.t.Helper()
	if _, err := c.process.In.Write([]byte(command + "\n")); err != nil {
		c.t.Fatalf("%s: %v", command, err)
	}
	select {
	case response := <-c.responses:
		return response
	case <-time.After(patience):
		c.t.Fatalf("%s: no response after %v", command, patience)
		return ""
	}
}

func (c *commands) must(commands ...string) {
	c.t.Helper()
	for _, command := range commands {
		if response := c.do(command); response != "ok" {
			c.t.Fatalf("%s: %s", command, response)
		}
	}
}

// mustPoll checks the next values that the consumer gets, in sorted order.
func (c *commands) mustPoll(want ...string) {
	c.t.Helper()
	response := c.do("poll " + strconv.Itoa(len(want)))
	values, ok := strings.CutPrefix(response, "ok")
	if !ok || !slices.Equal(slices.Sorted(strings.FieldsSeq(values)), want) {
		c.t.Fatalf("the consumer returned %q, want %q", response, want)
	}
}
