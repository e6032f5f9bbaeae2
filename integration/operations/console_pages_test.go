//go:build integration

package operations

import (
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/internal/base/pagetest"
)

func TestTimelineExplainsAFailure(t *testing.T) {
	t.Parallel()
	c := harness.StartSplit(t, make([]harness.Kind, 1), make([]harness.Kind, 2))
	w := harness.NewWorld(t, c)
	w.CreateOn("single", []int32{2})
	w.CreateOn("orders", []int32{2, 1})
	w.AwaitISR("orders", 1, 2)
	// The console must outlast its bootstrap broker.
	s := startConsole(harness.NewWorld(t, &harness.Cluster{Nodes: c.Nodes[1:]}))
	s.AwaitText("/", "Brokers up 2 of 2 Topics 2 Partitions 2 Offline 0")
	s.Shows("/", http.StatusOK, "101 leader", "2 observer")
	s.Shows("/timeline", http.StatusOK, "topic orders created", "Cause CreateTopics by User:ANONYMOUS", "controller 101 became active", "!broker 2 fenced Cause")

	c.Nodes[1].Kill()
	page := s.AwaitText("/timeline?q=brokers/2&kind=broker", "broker 2 fenced Cause")
	s.AwaitText("/", "offline Broker 2 is down 1 single")
	s.Shows("/", http.StatusOK, "Not healthy", "2 down", "single (1) Explain under-replicated Broker 2 is down 1 orders (1)")
	s.Shows(s.Link(page, "Diff"), http.StatusOK, "brokers/2/fenced false true", "topics/single/partitions/0/leader 2 -1")
	state := s.Shows(s.Link(page, "State"), http.StatusOK, "2 down", "single-0 offline")
	s.Shows(s.Link(state, "Explain"), http.StatusOK, "orders-0 is online, under-replicated", "broker 2 is fenced")
	s.Shows("/explain?name=single", http.StatusOK, "to bring the partition online: start broker 2")
	s.Shows("/records?name=single", http.StatusOK, "This partition is offline")
	s.Shows("/search?name=single", http.StatusOK, "were not searched: 0")
	s.Shows("/topic?name=single&view=producers", http.StatusOK, "it has no leader")
	s.Shows("/broker?id=2", http.StatusOK, "2 down", "Size –", "single-0 offline", "orders-0 out of sync")
	s.Shows("/topics?impaired=1", http.StatusOK, "single 1 offline")

	creation := s.Shows("/timeline?q=createtopics", http.StatusOK, "topic orders created", "!broker 2 fenced Cause")
	s.Shows(s.Link(creation, "State"), http.StatusOK, "2 up", "single-0 in sync 2")
	s.Shows(s.Link(creation, "Since"), http.StatusOK, "brokers/2/fenced false true")
	s.Shows("/state?view=settings&q=metadata.version", http.StatusOK, "features/metadata.version")
	s.Shows("/diff?from=24h", http.StatusOK, "before the first record", "0 changed 0 removed")

	w.CreateOn("moving", []int32{1})
	w.Move("moving", []int32{2})
	s.AwaitText("/", "moving-0 1 2 Broker 2: down")

	c.Nodes[0].Kill()
	if _, stderr, ok := harness.Run(t, "console", "-b", c.Nodes[0].Address, "--listen", "localhost:0"); ok || !strings.Contains(stderr, "check the address") {
		t.Errorf("a console without a cluster: success %t: %s", ok, stderr)
	}
}

func TestTimelineGivesTheCauseOfAutomaticMoves(t *testing.T) {
	t.Parallel()
	const repair, evenness = "balancer: broker 3 down for", "balancer: broker 3 has 0% of the average replicas"
	c := harness.StartLed(t, 3)
	w := harness.NewWorld(t, c)
	w.CreateOn("orders", []int32{1, 3}, []int32{3, 1})
	// At the lowest rate, these records keep a repair from ending.
	client := w.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range 8 {
		check.NoError(t, client.ProduceSync(w.Within(), &kgo.Record{Topic: "orders", Value: make([]byte, 600_000)}).FirstErr())
	}
	s := startConsole(w)
	set := func(configs ...string) { clustertest.Configure(w, kmsg.ConfigResourceTypeBroker, "", configs...) }
	set("klamm.balancer.mode=repair", "klamm.balancer.interval.ms=100", "klamm.balancer.replace.after.ms=1000", "klamm.balancer.max.bytes.per.second=1024")
	c.Node(3).Kill()
	s.AwaitText("/explain?name=orders", repair)
	check.Contains(t, harness.MustRun(t, "metadata", "explain", "orders-0", "-b", c.Node(1).Address), "reassignment: adds [2], removes [3]", repair)

	set("klamm.balancer.mode=full", "klamm.balancer.max.bytes.per.second=50000000")
	w.AwaitISR("orders", 1, 2)
	// The broker gets replicas only if a fifth of its disk is free. Other tests may still fill some of it.
	var disk syscall.Statfs_t
	check.NoError(t, syscall.Statfs(c.Node(3).Data(), &disk))
	if disk.Bavail < disk.Blocks/4 {
		c.Node(3).MountVolume(1 << 30)
	}
	c.Node(3).Restart()
	s.AwaitText("/timeline", "Cause "+evenness)
	s.Shows("/timeline?q=orders-0", http.StatusOK, "partition orders-0 changed its replicas", "Cause "+repair)
	s.Shows("/timeline?q=balancer", http.StatusOK, "Cause "+repair, "Cause "+evenness, "!topic orders created")
	if harness.Soaking() {
		check.Contains(t, pagetest.Text(s.chromium("/timeline")), "Cause "+repair, "Cause "+evenness)
	}
}

func TestConsoleActsAsItsUser(t *testing.T) {
	t.Parallel()
	security := harness.NewSecurity(t, "SASL_PLAINTEXT", "PLAIN")
	n := security.Start(harness.Authorizer...)
	w := n.World(security.Options("admin")...)
	w.CreateOn("visible", []int32{1})
	w.CreateOn("payroll", []int32{1})
	harness.Ask[*kmsg.CreateACLsResponse](w, &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
		Principal: "User:alice", Host: "*", Operation: kmsg.ACLOperationDescribe, PermissionType: kmsg.ACLPermissionTypeAllow,
		ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "visible", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
	}}})
	w.Produce("visible", "confidential")
	s := startConsole(w, "--command-config", security.CommandConfig("alice", harness.Password("alice")))
	s.AwaitText("/topics", "visible")
	s.Shows("/topics", http.StatusOK, "!payroll")
	s.Shows("/", http.StatusOK, "Not fully checked", "for which the console's principal has permission", "!payroll")
	s.Shows("/records?name=visible", http.StatusForbidden, "Not authorized", "!confidential")
	s.Shows("/timeline", http.StatusForbidden, "needs Describe and DescribeConfigs on the cluster", "!payroll")
	for _, path := range []string{"/search?", "/record?partition=0&offset=0&", "/download?partition=0&offset=0&part=value&", "/topic?view=producers&", "/topic?view=acls&"} {
		s.Shows(path+"name=visible", http.StatusForbidden, "Not authorized", "!confidential")
	}
	s.Shows("/topic?name=visible", http.StatusOK, "!Size", "!Retention")
	s.Shows("/broker?id=1", http.StatusOK, "visible-0 leader", "!payroll")
	s.Shows("/brokers", http.StatusOK, "– up") // as on the overview, although its sizes are denied
	for _, path := range []string{"/users", "/quotas", "/backup"} {
		s.Shows(path, http.StatusForbidden, "the console's principal needs Describe")
	}
	s.Shows("/transactions", http.StatusOK, "the list is incomplete")

	s = startConsole(w, "--command-config", security.CommandConfig("admin", harness.Password("admin")))
	s.Shows("/acls", http.StatusOK, `User:alice may describe the topic "visible" from any host.`)
	s.Shows(s.Link(s.Shows("/users", http.StatusOK, "alice None stored 1 rule"), "1 rule"), http.StatusOK, "User:alice may describe")
	s.Shows("/topic?name=visible&view=acls", http.StatusOK, "User:alice")
	s.Shows("/topic?name=payroll&view=acls", http.StatusOK, "!User:alice")
	s.Shows("/diff?from=24h&q=acls", http.StatusOK, "ALLOW User:alice from * to DESCRIBE LITERAL TOPIC:visible", "!permissionType")

	_, stderr, ok := harness.Run(t, "console", "-b", n.Address, "--listen", "localhost:0", "--command-config", security.CommandConfig("alice", "wrong"))
	if ok || !strings.Contains(stderr, "check the credentials") {
		t.Errorf("a wrong password: success %t: %s", ok, stderr)
	}
}

func TestListenAddressIsChecked(t *testing.T) {
	t.Parallel()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	check.NoError(t, err)
	defer taken.Close()
	for listen, want := range map[string]string{
		"0.0.0.0:0": "--allow-remote", ":0": "--allow-remote", "8080": "expected HOST:PORT", "": "expected HOST:PORT",
		taken.Addr().String(): "choose another address with --listen",
	} {
		if _, stderr, ok := harness.Run(t, "console", "-b", taken.Addr().String(), "--listen", listen); ok || !strings.Contains(stderr, want) {
			t.Errorf("--listen %q: success %t: %s; want %q", listen, ok, stderr, want)
		}
	}
}

func TestLongListsArePaged(t *testing.T) {
	t.Parallel()
	partitions := 200
	if harness.Soaking() {
		partitions = 10_000
	}
	w := harness.Start(t).World()
	w.CreateOn("wide", slices.Repeat([][]int32{{1}}, partitions)...)
	w.AwaitISR("wide", 1)
	s := startConsole(w)
	last, lastPage := fmt.Sprint(partitions-1), fmt.Sprint("&page=", partitions/50)
	for path, text := range map[string]string{
		"/": "Partitions", "/topics": "wide", "/timeline": "topic wide created",
		"/topic?name=wide":                     "1–50 of ",
		"/topic?name=wide" + lastPage:          last + " in sync",
		"/topic?name=wide&q=" + last:           last + " in sync",
		"/records?name=wide&partition=" + last: "no records",
		"/search?name=wide":                    "No records",
		"/broker?id=1":                         "1–50 of ",
		"/state?q=wide" + lastPage:             "wide-" + last + " in sync",
		"/diff?from=24h":                       "1–50 of ",
		"/diff?from=24h&q=partitions/" + last:  "topics/wide/partitions/" + last + "/leader",
		"/explain?name=wide" + lastPage:        "wide-" + last + " is online",
		"/timeline?q=topics/wide/" + last:      "partition wide-" + last,
	} {
		if page := s.Shows(path, http.StatusOK, text); len(page) > 64<<10 {
			t.Errorf("%s has %d bytes", path, len(page))
		}
	}
}

func TestConsoleOfKafka(t *testing.T) {
	harness.Soak(t)
	n := harness.Configured(t, harness.Kafka, "offsets.topic.num.partitions=1")
	n.Format()
	n.Restart()
	w := n.World()
	w.CreateOn("orders", []int32{1})
	w.Produce("orders", "first", "second")
	w.Commit("billing", "orders", 1)
	startConsole(w).Shows("/timeline", http.StatusBadGateway, "Kafka broker", "--bootstrap-controller")
	s := startConsole(w, "--bootstrap-controller", n.Controller)
	for path, text := range map[string]string{
		"/": "Healthy", "/topic?name=orders": "Retained offsets 2", "/records?name=orders": "second", "/group?id=billing": "orders-0 – 1 2 1",
		"/group?id=billing&view=rebalances": "keeps no history", "/timeline": "topic orders created", "/state": "orders-0 in sync",
		"/search?name=orders&q=sec": "second", "/record?name=orders&partition=0&offset=0": "first", "/broker?id=1": "orders-0 leader",
		"/topic?name=orders&view=producers": "Last sequence", "/topic?name=orders&view=groups": "billing", "/acls": "no authorizer",
		"/users": "No user has", "/quotas": "No quota is set", "/transactions": "No transaction", "/backup": "No broker reports a backup",
	} {
		s.Shows(path, http.StatusOK, text)
	}
}

func TestDevelopmentNodeServesAConsole(t *testing.T) {
	t.Parallel()
	s := startSite(&harness.World{T: t, Patience: 3 * time.Minute, Pause: 10 * time.Millisecond}, "server", "--dev", "--data", t.TempDir(), "--listen", "localhost:0", "--console", "localhost:0")
	s.Shows("/", http.StatusOK, "Healthy", "Brokers up 1 of 1")
	s.Shows("/timeline", http.StatusOK, "broker 1 unfenced")
	for path, text := range map[string]string{"/users": "No user has", "/quotas": "No quota is set", "/transactions": "No transaction", "/backup": "No broker reports a backup"} {
		s.Shows(path, http.StatusOK, text)
	}
}
