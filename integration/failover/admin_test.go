//go:build integration

package failover

import (
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/protocol"
)

func adminOf(t *testing.T, n *harness.Node) *admin.Client {
	t.Helper()
	// The console has this timeout.
	client, err := admin.New(admin.Config{Servers: []string{n.Address}, Timeout: 10 * time.Second})
	check.NoError(t, err)
	t.Cleanup(client.Close)
	return client
}

func TestAdminClientOutlastsAFrozenBootstrapBroker(t *testing.T) {
	t.Parallel()
	k := harness.Klamm
	w := harness.NewWorld(t, harness.StartSplit(t, []harness.Kind{k}, []harness.Kind{k, k}))
	w.CreateOn("t", []int32{2, 1})
	w.AwaitISR("t", 1, 2)
	client := adminOf(t, w.Node(1))
	_, err := client.Topics(t.Context())
	check.NoError(t, err)
	w.Node(1).Signal(syscall.SIGSTOP)
	defer w.Node(1).Signal(syscall.SIGCONT)
	w.Await("the quorum from the other broker", func() bool {
		_, err := client.Quorum(t.Context())
		return err == nil
	})
}

// The cluster still lists the broker when the operations begin. They must turn to the other brokers once
// it is fenced.
func TestOperationsThatBeginAsABrokerFreezesSucceed(t *testing.T) {
	t.Parallel()
	w := harness.NewWorld(t, harness.StartLed(t, 3, "offsets.topic.num.partitions=3"))
	w.CreateOn("t", []int32{3, 1, 2})
	w.AwaitISR("t", 1, 2, 3)
	groups := []string{"a", "b", "c"} // one in each partition of the offsets topic
	for _, group := range groups {
		w.Commit(group, "t", 0)
	}
	w.AwaitISR(protocol.OffsetsTopic, 1, 2, 3)

	w.Node(3).Signal(syscall.SIGSTOP)
	defer w.Node(3).Kill()
	var operations errgroup.Group
	start := func(operation func(*admin.Client) error) {
		client, err := admin.New(admin.Config{Servers: []string{w.Node(1).Address}})
		check.NoError(t, err)
		t.Cleanup(client.Close)
		operations.Go(func() error { return operation(client) })
	}
	var listed []admin.GroupSummary
	start(func(client *admin.Client) (err error) {
		listed, err = client.Groups(t.Context())
		return err
	})
	start(func(client *admin.Client) error {
		records := make(chan admin.Record, 1)
		records <- admin.Record{Value: []byte("v")}
		close(records)
		_, err := client.Produce(t.Context(), admin.ProduceOptions{Topic: "t"}, records)
		return err
	})
	check.NoError(t, operations.Wait())
	check.Equal(t, "the number of groups", len(listed), len(groups))
}

func TestStaleListingComesWithItsWarning(t *testing.T) {
	t.Parallel()
	c, network := harness.StartHosts(t, 3)
	w := harness.NewWorld(t, c)
	cutOff := w.Controller()%3 + 1
	for _, id := range c.Others(cutOff) {
		network.DropTo(harness.ControllerPort, cutOff, id)
		network.DropTo(harness.ControllerPort, id, cutOff)
	}
	defer network.Heal()
	// list reports whether a new client's listing has the topic, and whether it is said to be stale.
	list := func() (hasTopic, stale bool) {
		client := adminOf(t, c.Node(cutOff))
		topics, err := client.Topics(t.Context())
		check.NoError(t, err)
		stale, err = client.MetadataIsStale(t.Context())
		check.NoError(t, err)
		return slices.ContainsFunc(topics, func(s admin.TopicSummary) bool { return s.Name == "later" }), stale
	}
	w.Await("a stale broker", func() bool { _, stale := list(); return stale })
	others := c.Others(cutOff)
	harness.AskAt[*kmsg.CreateTopicsResponse](w, others[0], requests.CreateTopics(requests.TopicOn("later", [][]int32{others})))
	w.AwaitISR("later", others...)
	for range 20 {
		if hasTopic, stale := list(); !hasTopic && !stale {
			t.Fatal("a listing lacks the new topic, but is not said to be stale")
		}
	}
}
