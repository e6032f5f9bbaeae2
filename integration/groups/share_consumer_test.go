//go:build integration

package groups

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/integration/internal/tiertest"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// The acknowledgement types.
const (
	accept int8 = 1 + iota
	release
	reject
	renew
)

func shareSettings(more ...string) []string {
	return grouptest.Settings(append([]string{
		"share.coordinator.state.topic.num.partitions=3", "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=1",
		"group.share.min.record.lock.duration.ms=1000", "group.share.max.record.lock.duration.ms=3600000", "group.share.record.lock.duration.ms=600000",
	}, more...)...)
}

var shared harness.Shared

func TestMain(m *testing.M) {
	code := m.Run()
	shared.End(code != 0)
	os.Exit(code)
}

// queue is a topic with one partition and a share group of the same name.
type queue struct {
	*harness.World
	name    string
	topicID [16]byte
	member  *grouptest.Member // nil before the first consumer
}

// newQueue returns a queue on the node that the tests share.
func newQueue(t *testing.T, configs ...string) *queue {
	t.Parallel()
	n := shared.Node(t, shareSettings("log.cleaner.backoff.ms=20", "errors.deadletterqueue.auto.create.topics.enable=true")...)
	return queueIn(n.World(), configs...)
}

// queueIn creates the topic and sets group configs. By default the group starts at the earliest offset.
func queueIn(w *harness.World, configs ...string) *queue {
	q := &queue{World: w, name: "q" + protocol.NewUUID().String()}
	w.CreateOn(q.name, w.Others(0))
	tiertest.KeepLocal(w.T, w.Client, q.name)
	q.topicID = w.TopicID(q.name)
	q.configure(append([]string{"share.auto.offset.reset=earliest"}, configs...)...)
	return q
}

func (q *queue) configure(configs ...string) {
	for _, config := range configs {
		key, value, _ := strings.Cut(config, "=")
		grouptest.Configure(q.World, q.name, key, value)
	}
}

// put appends one batch, whose keys count from 0.
func (q *queue) put(count int) { q.putAged(count, 0) }

func (q *queue) putAged(count int, age time.Duration) {
	q.T.Helper()
	var records []batch.Record
	for i := range count {
		records = append(records, batch.Record{Key: []byte(strconv.Itoa(i)), Value: fmt.Appendf(nil, "value %d", i), Timestamp: time.Now().Add(-age).UnixMilli()})
	}
	req := requests.Produce(q.name, q.topicID, 0, requests.Batch(batch.Options{}, records...))
	if code := harness.AskAt[*kmsg.ProduceResponse](q.World, q.Leader(q.name), req).Topics[0].Partitions[0].ErrorCode; code != 0 {
		q.T.Fatalf("produce to %s: %v", q.name, protocol.Error(code))
	}
}

// describe returns the group's start offset and lag.
func (q *queue) describe() (start, lag int64) {
	q.T.Helper()
	resp, err := grouptest.Ask(q.World, q.name, &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{
		GroupID: q.name, Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: q.name, Partitions: []int32{0}}},
	}}}, func(r *kmsg.DescribeShareGroupOffsetsResponse) int16 { return r.Groups[0].ErrorCode })
	check.NoError(q.T, err)
	p := resp.Groups[0].Topics[0].Partitions[0]
	return p.StartOffset, p.Lag
}

func (q *queue) awaitOffsets(start, lag int64) {
	q.T.Helper()
	q.Await(fmt.Sprintf("the start offset %d and the lag %d", start, lag), func() bool {
		gotStart, gotLag := q.describe()
		return gotStart == start && gotLag == lag
	})
}

// consumer has a share session on its own connection.
type consumer struct {
	q      *queue
	client *kgo.Client
	// request is the next fetch. Its epoch is also that of the next acknowledgement.
	request kmsg.ShareFetchRequest
	values  map[int64]string // of the batches that it has received
}

func (q *queue) consumer(id string) *consumer {
	if q.member == nil {
		q.member = grouptest.Join(q.World, grouptest.Share, q.name, id, q.name)
		grouptest.Settle(1, q.member)
	}
	return &consumer{q: q, client: q.NewClient(), values: make(map[int64]string), request: kmsg.ShareFetchRequest{
		GroupID: &q.name, MemberID: &id, MaxWaitMillis: 50, MinBytes: 1, MaxBytes: 1 << 20, MaxRecords: 500, BatchSize: 500,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: q.topicID, Partitions: []kmsg.ShareFetchRequestTopicPartition{{}}}},
	}}
}

// send sends the next fetch to a broker. After an error the next one opens a new session.
func (c *consumer) send(broker int32) (*kmsg.ShareFetchResponse, error) {
	req := c.request
	c.request.ShareSessionEpoch = 0
	resp, err := req.RequestWith(c.q.Within(), c.client.Broker(int(broker)))
	if err == nil && resp.ErrorCode != 0 {
		err = protocol.Error(resp.ErrorCode)
	}
	if err == nil {
		c.request.ShareSessionEpoch = req.ShareSessionEpoch + 1
	}
	return resp, err
}

// poll fetches once, and returns the acquired ranges as "FIRST-LAST/COUNT ...".
func (c *consumer) poll() string {
	resp, err := c.send(c.q.Leader(c.q.name))
	if err != nil || len(resp.Topics) == 0 {
		return ""
	}
	p := resp.Topics[0].Partitions[0]
	fetched, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{}, &kmsg.FetchResponseTopicPartition{RecordBatches: p.Records}, kgo.DefaultDecompressor(), nil)
	for _, r := range fetched.Records {
		c.values[r.Offset] = string(r.Value)
	}
	var ranges []string
	for _, r := range p.AcquiredRecords {
		ranges = append(ranges, fmt.Sprintf("%d-%d/%d", r.FirstOffset, r.LastOffset, r.DeliveryCount))
	}
	return strings.Join(ranges, " ")
}

// expect waits for the next records.
func (c *consumer) expect(want string) {
	c.q.T.Helper()
	tiertest.BeforeRead(c.q.T, c.q.Client, c.q.name)
	tiertest.KeepLocal(c.q.T, c.q.Client, c.q.name)
	var got string
	c.q.Await("the records "+want, func() bool { got = c.poll(); return got != "" })
	if got != want {
		c.q.T.Fatalf("%s acquired %s, want %s", *c.request.MemberID, got, want)
	}
}

func (c *consumer) expectNothing() {
	c.q.T.Helper()
	if got := c.poll(); got != "" {
		c.q.T.Fatalf("%s acquired %s, want nothing", *c.request.MemberID, got)
	}
}

func (c *consumer) tryAcknowledge(first, last int64, types ...int8) error {
	req := kmsg.ShareAcknowledgeRequest{
		GroupID: c.request.GroupID, MemberID: c.request.MemberID, ShareSessionEpoch: c.request.ShareSessionEpoch, IsRenewAck: types[0] == renew,
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: c.q.topicID, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{
			AcknowledgementBatches: []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{{FirstOffset: first, LastOffset: last, AcknowledgeTypes: types}},
		}}}},
	}
	resp, err := req.RequestWith(c.q.Within(), c.client.Broker(int(c.q.Leader(c.q.name))))
	if c.request.ShareSessionEpoch++; err != nil {
		return err
	}
	code := resp.ErrorCode
	if code == 0 {
		code = resp.Topics[0].Partitions[0].ErrorCode
	}
	if code != 0 {
		return protocol.Error(code)
	}
	return nil
}

func (c *consumer) acknowledge(first, last int64, types ...int8) {
	c.q.T.Helper()
	if err := c.tryAcknowledge(first, last, types...); err != nil {
		c.q.T.Fatalf("acknowledge offsets %d to %d: %v", first, last, err)
	}
}
