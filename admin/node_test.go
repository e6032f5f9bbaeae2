package admin_test

import (
	"fmt"
	"maps"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm"
	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/admin/console"
	"github.com/klamm/klamm/internal/base/pagetest"
)

// node is an embedded node with its clients. Use it for a test that needs one healthy node, and
// integration/operations for faults, for Kafka and for the output of commands.
type node struct {
	t       *testing.T
	servers []string
	admin   *admin.Client
	client  *kgo.Client
}

func startNode(t *testing.T, settings map[string]string) *node {
	t.Helper()
	t.Parallel()
	all := map[string]string{"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1"}
	maps.Copy(all, settings)
	n := &node{t: t}
	embedded, err := klamm.Start(t.Context(), klamm.Config{Settings: all})
	n.must(err)
	t.Cleanup(func() { n.must(embedded.Close()) })
	n.servers = embedded.Addrs()
	n.admin, n.client = n.newAdmin(), n.newClient()
	return n
}

// startWithOrders starts a node whose topic orders has 120 records in three of its four partitions.
// Their timestamps are one second apart, from the returned time on.
func startWithOrders(t *testing.T) (*node, time.Time) {
	t.Helper()
	n := startNode(t, nil)
	n.createTopic("orders", 4)
	start := time.Now().Add(-time.Hour).Truncate(time.Second).UTC()
	var records []*kgo.Record
	for i := range 120 {
		records = append(records, &kgo.Record{
			Topic: "orders", Partition: int32(i % 3), Timestamp: start.Add(time.Duration(i) * time.Second),
			Key: []byte{7: byte(i % 60)}, Value: fmt.Appendf(nil, `{"id":"order-%03d"}`, i),
		})
	}
	n.must(n.client.ProduceSync(t.Context(), records...).FirstErr())
	return n, start
}

func (n *node) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *node) newAdmin() *admin.Client {
	n.t.Helper()
	c, err := admin.New(admin.Config{Servers: n.servers, Timeout: time.Minute})
	n.must(err)
	n.t.Cleanup(c.Close)
	return c
}

func (n *node) newClient(opts ...kgo.Opt) *kgo.Client {
	n.t.Helper()
	c, err := kgo.NewClient(append(opts, kgo.SeedBrokers(n.servers...), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	n.must(err)
	n.t.Cleanup(c.Close)
	return c
}

func (n *node) startConsole(cfg console.Config) *pagetest.Site {
	n.t.Helper()
	cfg.Cluster, cfg.SampleInterval = n.newAdmin(), 100*time.Millisecond
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	n.must(err)
	done := make(chan error, 1)
	go func() { done <- console.New(cfg).Serve(n.t.Context(), ln) }()
	n.t.Cleanup(func() { n.must(<-done) })
	return pagetest.New(n.t, "http://"+ln.Addr().String())
}

func (n *node) createTopic(name string, partitions int32) {
	n.t.Helper()
	_, err := kadm.NewClient(n.client).CreateTopic(n.t.Context(), partitions, 1, nil, name)
	n.must(err)
}

// produce writes each value as a batch of its own to the topic's first partition.
func (n *node) produce(topic string, values ...string) {
	n.t.Helper()
	for _, value := range values {
		n.must(n.client.ProduceSync(n.t.Context(), &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr())
	}
}

// commit commits an offset of the topic's first partition, without joining the group.
func (n *node) commit(group, topic string, offset int64) {
	n.t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, offset, -1)
	n.must(kadm.NewClient(n.client).CommitAllOffsets(n.t.Context(), group, offsets))
}
