//go:build integration

package install

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/internal/base/wait"
)

// operate runs a cluster with nothing but an installed klamm. It adds a broker, rebalances
// and decommissions another broker under load, and checks that no record is lost.
func operate(klamm cli) {
	t := klamm.t
	harness.PrivateLoopback(t)
	const bootstrap = "localhost:9191,localhost:9192"
	do := func(args ...string) string {
		t.Helper()
		return klamm.run(append(args, "-b", bootstrap)...)
	}
	clusterID := strings.TrimSpace(klamm.run("storage", "random-uuid"))
	var nodes []*harness.Process
	for id := 1; id <= 3; id++ {
		nodes = append(nodes, klamm.startNode(clusterID, id))
	}
	for id := 1; id <= 3; id++ {
		klamm.awaitReady(fmt.Sprintf("localhost:939%d", id))
	}

	do("topic", "create", "orders", "-p", "12", "-r", "3", "-c", "min.insync.replicas=2")
	var values []string
	for i := range 1000 {
		values = append(values, strconv.Itoa(i))
	}
	klamm.produce(bootstrap, "orders", values[:400]...)
	consumed := strings.Fields(do("topic", "consume", "orders", "--group", "billing", "--from", "start", "-n", "400"))
	klamm.produce(bootstrap, "orders", values[400:]...)
	expectLag := func(want int) {
		t.Helper()
		var group struct{ Lag int }
		text := do("group", "describe", "billing", "--json")
		if check.NoError(t, json.Unmarshal([]byte(text), &group)); group.Lag != want {
			t.Fatalf("want a lag of %d:\n%s", want, text)
		}
	}
	expectLag(600)

	stopLoad := klamm.load(bootstrap, "orders")
	klamm.startNode(clusterID, 4)
	klamm.awaitReady("localhost:9394")
	do("cluster", "rebalance", "--yes")
	if held := replicasByBroker(klamm, bootstrap); held[4] == 0 {
		t.Fatalf("after the rebalance, the brokers have %v replicas", held)
	}
	do("broker", "decommission", "3", "--yes")
	if held := replicasByBroker(klamm, bootstrap); held[3] != 0 || held[4] != 12 {
		t.Fatalf("after the decommission, the brokers have %v replicas", held)
	}
	nodes[2].Terminate(patience)
	values = append(values, stopLoad()...)

	klamm.expectRecords(bootstrap, "orders", values)
	expectLag(len(values) - len(consumed))
	consumed = append(consumed, strings.Fields(do("topic", "consume", "orders", "--group", "billing", "-n", strconv.Itoa(len(values)-len(consumed))))...)
	if slices.Sort(consumed); !slices.Equal(consumed, slices.Sorted(slices.Values(values))) {
		t.Errorf("the group consumed %d records, want each of %d once", len(consumed), len(values))
	}
	expectLag(0)
}

// startNode formats and starts a node. The first three are also the controllers.
// Its ports are below the range from which the kernel gives ports to outgoing connections.
func (c cli) startNode(clusterID string, id int) *harness.Process {
	c.t.Helper()
	dir := c.t.TempDir()
	roles, listeners := "broker", fmt.Sprintf("PLAINTEXT://localhost:919%d", id)
	if id <= 3 {
		roles, listeners = "broker,controller", listeners+fmt.Sprintf(",CONTROLLER://localhost:929%d", id)
	}
	file := filepath.Join(dir, "server.properties")
	writeFile(c.t, file, fmt.Sprintf(`node.id=%d
process.roles=%s
listeners=%s
log.dirs=%s/data
controller.listener.names=CONTROLLER
controller.quorum.voters=1@localhost:9291,2@localhost:9292,3@localhost:9293
klamm.metrics.listener=localhost:939%[1]d
`, id, roles, listeners, dir))
	c.run("storage", "format", "-c", file, "-t", clusterID)
	return c.start(fmt.Sprint("node ", id), "server", file)
}

// load produces until stop is called. stop returns the values, which the producer's exit
// code confirms as acknowledged.
func (c cli) load(bootstrap, topic string) (stop func() []string) {
	producer := c.start("the producer", "topic", "produce", topic, "-K", "=", "-b", bootstrap)
	ctx, cancel := context.WithCancel(c.t.Context())
	sent := make(chan []string, 1)
	go func() {
		var values []string
		for wait.Sleep(ctx, time.Millisecond) {
			values = append(values, fmt.Sprint("load-", len(values)))
			fmt.Fprint(producer.In, keyed(values[len(values)-1])) // End reports a producer that has failed
		}
		sent <- values
	}()
	return func() []string {
		cancel()
		values := <-sent
		producer.End(patience)
		c.t.Logf("produced %d records during the changes", len(values))
		return values
	}
}

func replicasByBroker(klamm cli, bootstrap string) map[int]int {
	klamm.t.Helper()
	var topic struct{ Partitions []struct{ Replicas []int } }
	check.NoError(klamm.t, json.Unmarshal([]byte(klamm.run("topic", "describe", "orders", "--json", "-b", bootstrap)), &topic))
	held := make(map[int]int)
	for _, p := range topic.Partitions {
		for _, id := range p.Replicas {
			held[id]++
		}
	}
	return held
}
