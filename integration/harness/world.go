//go:build integration

package harness

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/integration/internal/tiertest"
	"github.com/klamm/klamm/integration/internal/watchdog"
	"github.com/klamm/klamm/protocol"
)

// World is a cluster and a client.
type World struct {
	*Cluster
	T      *testing.T
	Client *kgo.Client

	Patience time.Duration // bounds what a test waits for
	Pause    time.Duration // between two polls

	opts []kgo.Opt // of all clients
}

// NewWorld returns a cluster with a client. The options apply to all of its clients.
func NewWorld(t *testing.T, c *Cluster, opts ...kgo.Opt) *World {
	t.Helper()
	// By default, franz-go treats a connection that closes during its first request as a sign of
	// missing SASL.
	opts = append([]kgo.Opt{kgo.AlwaysRetryEOF()}, opts...)
	w := &World{T: t, Cluster: c, Patience: 3 * time.Minute, Pause: 5 * time.Millisecond, opts: opts}
	w.Client = w.NewClient()
	return w
}

// NewClient returns another client, which is closed with the test.
func (w *World) NewClient(opts ...kgo.Opt) *kgo.Client {
	w.T.Helper()
	own := []kgo.Opt{kgo.SeedBrokers(w.Bootstrap()...)}
	if InProduction(w.T) {
		own = append(own, kgo.WithHooks(new(refreshAfterReset)))
	}
	client, err := kgo.NewClient(slices.Concat(own, w.opts, opts)...)
	check.NoError(w.T, err)
	w.T.Cleanup(client.Close)
	watchdog.OnExpiry(w.T, client.Close) // An idempotent producer ignores the context of a record that it has sent.
	return client
}

// Within returns a context that expires after Patience.
func (w *World) Within() context.Context {
	ctx, cancel := context.WithTimeout(watchdog.Context(w.T), w.Patience)
	w.T.Cleanup(cancel)
	return ctx
}

// Ask sends a request with the client's own retries. Until the test's first fault, a request that changes
// the metadata returns only when all running brokers have replayed the change. After a fault, a test names the
// brokers that it waits for, as with AwaitISR. A test of stale metadata bypasses the wait with World.Client.
func Ask[R kmsg.Response](w *World, req kmsg.Request) R {
	w.T.Helper()
	resp, err := w.Client.Request(w.Within(), req)
	if err != nil {
		w.T.Fatalf("%s: %v", kmsg.NameForKey(req.Key()), err)
	}
	w.awaitChange(req)
	return resp.(R)
}

// AskAt is like Ask, but sends the request to one running broker.
func AskAt[R kmsg.Response](w *World, id int32, req kmsg.Request) R {
	w.T.Helper()
	resp, err := w.Client.Broker(int(id)).RetriableRequest(w.Within(), req)
	if err != nil {
		w.T.Fatalf("%s at broker %d: %v", kmsg.NameForKey(req.Key()), id, err)
	}
	w.awaitChange(req)
	return resp.(R)
}

// Await polls until ok returns true. It stops the test after Patience.
func (w *World) Await(what string, ok func() bool) {
	w.T.Helper()
	if !check.Poll(w.T, w.Patience, w.Pause, ok) {
		w.T.Fatalf("timed out after %v waiting for: %s", w.Patience, what)
	}
}

// Create creates a topic with three replicas. The topic may exist already, because a retry can find
// the result of its first attempt.
func (w *World) Create(topic string, partitions int32) {
	w.T.Helper()
	w.requireCreated(w.TryCreate(requests.Topic(topic, partitions, 3)))
}

// CreateAt is like Create, but sends the request to one running broker.
func (w *World) CreateAt(id int32, topic string, partitions int32) {
	w.T.Helper()
	w.requireCreated(w.finishCreation(AskAt[*kmsg.CreateTopicsResponse](w, id, requests.CreateTopics(requests.Topic(topic, partitions, 3)))))
}

// CreateOn creates a topic with the given replicas of each partition. The first replica is the
// preferred leader.
func (w *World) CreateOn(topic string, assignment ...[]int32) {
	w.T.Helper()
	w.requireCreated(w.TryCreate(requests.TopicOn(topic, assignment)))
}

// TryCreate creates a topic, and returns the broker's refusal, if any.
func (w *World) TryCreate(topic kmsg.CreateTopicsRequestTopic) error {
	w.T.Helper()
	return w.finishCreation(Ask[*kmsg.CreateTopicsResponse](w, requests.CreateTopics(topic)))
}

// finishCreation returns the error of a response. In the tiered profile, it also tiers the topic.
func (w *World) finishCreation(resp *kmsg.CreateTopicsResponse) error {
	w.T.Helper()
	result := resp.Topics[0]
	code := protocol.Error(result.ErrorCode)
	exists := code == protocol.None || code == protocol.ErrTopicAlreadyExists
	if exists && tiertest.AfterCreate(w.T, w.Client, result.Topic) {
		w.maybeAwaitReplayed()
	}
	if code == protocol.None {
		return nil
	}
	return fmt.Errorf("create topic %s: %w: %s", result.Topic, code, *cmp.Or(result.ErrorMessage, new("no message")))
}

func (w *World) requireCreated(err error) {
	w.T.Helper()
	if err != nil && !errors.Is(err, protocol.ErrTopicAlreadyExists) {
		w.T.Fatal(err)
	}
}

// TopicID returns the ID of a topic, which is zero before Kafka 2.8. It waits until a broker knows the topic.
func (w *World) TopicID(topic string) (id [16]byte) {
	w.T.Helper()
	w.Await("the ID of "+topic, func() bool {
		described := Ask[*kmsg.MetadataResponse](w, MetadataRequest(topic)).Topics[0]
		id = described.TopicID
		return described.ErrorCode == 0
	})
	return id
}

// Partitions returns a topic's partitions from any running broker, or nil if that broker does not
// know the topic yet.
func (w *World) Partitions(topic string) []kmsg.MetadataResponseTopicPartition {
	w.T.Helper()
	return partitionsOf(Ask[*kmsg.MetadataResponse](w, MetadataRequest(topic)))
}

func partitionsOf(resp *kmsg.MetadataResponse) []kmsg.MetadataResponseTopicPartition {
	if len(resp.Topics) != 1 || resp.Topics[0].ErrorCode != 0 {
		return nil
	}
	return resp.Topics[0].Partitions
}

// AwaitISR waits until each of the given brokers reports that they are the ISR of every partition
// of a topic, and that one of them leads.
func (w *World) AwaitISR(topic string, isr ...int32) {
	w.T.Helper()
	isr = slices.Sorted(slices.Values(isr))
	var last string
	defer func() {
		if w.T.Failed() {
			w.T.Log("the last answer: " + last)
		}
	}()
	w.Await(fmt.Sprintf("in-sync sets of %s to be %v", topic, isr), func() bool {
		for _, id := range isr {
			resp, err := w.Client.Broker(int(id)).Request(w.Within(), MetadataRequest(topic))
			if err != nil {
				last = err.Error()
				return false
			}
			parts := partitionsOf(resp.(*kmsg.MetadataResponse))
			last = fmt.Sprintf("broker %d: %+v", id, parts)
			if len(parts) == 0 || slices.ContainsFunc(parts, func(p kmsg.MetadataResponseTopicPartition) bool {
				return !slices.Equal(slices.Sorted(slices.Values(p.ISR)), isr) || !slices.Contains(isr, p.Leader)
			}) {
				return false
			}
		}
		return true
	})
}

// Produce writes records with acks=all, one after the other, to partitions in turn.
func (w *World) Produce(topic string, values ...string) {
	w.T.Helper()
	for _, v := range values {
		// An idempotent producer ignores the context of a record that it has sent.
		ctx, done := w.Within(), make(chan error, 1)
		w.Client.Produce(ctx, &kgo.Record{Topic: topic, Value: []byte(v)}, func(_ *kgo.Record, err error) { done <- err })
		if err := w.Client.Flush(ctx); err != nil {
			w.T.Fatalf("produce %s to %s: no response: %v", v, topic, err)
		}
		if err := <-done; err != nil {
			w.T.Fatalf("produce %s to %s: %v", v, topic, err)
		}
	}
}

// Consume reads at least count records from the start of a topic, and returns their sorted values.
func (w *World) Consume(topic string, count int) []string {
	w.T.Helper()
	tiertest.BeforeRead(w.T, w.Client, topic)
	client := w.NewClient(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer client.Close()
	var values []string
	for len(values) < count {
		fetches := client.PollFetches(w.Within())
		if err := fetches.Err(); err != nil {
			w.T.Fatalf("read %s: %v after %d of %d records", topic, err, len(values), count)
		}
		fetches.EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}
	slices.Sort(values)
	return values
}

// Ends returns the high watermarks of a topic's partitions.
func (w *World) Ends(topic string) (ends []int64) {
	w.T.Helper()
	w.Await("the ends of "+topic, func() bool {
		ends = make([]int64, len(w.Partitions(topic)))
		req := requests.ListOffsets(topic, requests.Latest, requests.Partitions(int32(len(ends)))...)
		answered := 0
		for _, t := range Ask[*kmsg.ListOffsetsResponse](w, req).Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode != 0 {
					return false
				}
				ends[p.Partition] = p.Offset
				answered++
			}
		}
		return answered > 0 && answered == len(ends)
	})
	return ends
}

// Count returns the number of records in a topic whose partitions start at offset 0.
func (w *World) Count(topic string) (records int64) {
	w.T.Helper()
	for _, end := range w.Ends(topic) {
		records += end
	}
	return records
}

// Move starts a reassignment of a topic's first len(to) partitions.
func (w *World) Move(topic string, to ...[]int32) {
	w.T.Helper()
	t := kmsg.AlterPartitionAssignmentsRequestTopic{Topic: topic}
	for i, replicas := range to {
		t.Partitions = append(t.Partitions, kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: int32(i), Replicas: replicas})
	}
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis, req.Topics = 30_000, append(req.Topics, t)
	resp := Ask[*kmsg.AlterPartitionAssignmentsResponse](w, req)
	if code := protocol.Error(resp.ErrorCode); code != protocol.None {
		w.T.Fatalf("move %s: %v", topic, code)
	}
	for _, p := range resp.Topics[0].Partitions {
		if code := protocol.Error(p.ErrorCode); code != protocol.None {
			w.T.Fatalf("move %s-%d: %v", topic, p.Partition, code)
		}
	}
}

// AwaitCanStop waits until klamm cluster can-stop says that a broker may be stopped.
func (w *World) AwaitCanStop(id int32) {
	w.T.Helper()
	var said string
	defer func() {
		if w.T.Failed() {
			w.T.Log(said)
		}
	}()
	w.Await(fmt.Sprintf("broker %d to be one that can be stopped", id), func() bool {
		out, errOut, ok := Run(w.T, "can-stop", fmt.Sprint(id), "--bootstrap-server", strings.Join(w.Bootstrap(), ","))
		said = out + errOut
		return ok
	})
}

// Controller returns the ID of the active controller.
func (w *World) Controller() int32 {
	w.T.Helper()
	req := QuorumRequest(protocol.MetadataTopic, 0)
	leader := int32(-1)
	w.Await("a controller", func() bool {
		resp := Ask[*kmsg.DescribeQuorumResponse](w, req)
		if resp.ErrorCode == 0 && len(resp.Topics) == 1 && resp.Topics[0].Partitions[0].ErrorCode == 0 {
			leader = resp.Topics[0].Partitions[0].LeaderID
		}
		return leader > 0
	})
	return leader
}

// SameMetadata waits until all nodes have reached the highest metadata offset that any of them has,
// and compares their metadata at that offset. The offset is fixed because even an idle cluster
// appends to its log.
func (w *World) SameMetadata(nodes ...*Node) {
	w.T.Helper()
	var digests map[string][]string
	var at string
	w.Await("all nodes to have the metadata that any has", func() bool {
		var furthest int64
		for _, n := range nodes {
			var end int64
			out, errOut, _ := Run(w.T, "metadata", "digest", n.Data())
			if _, err := fmt.Sscanf(out, "offset %d", &end); err != nil {
				w.T.Logf("%s: %s%s", n.Data(), out, errOut)
				return false
			}
			furthest = max(furthest, end)
		}
		at = fmt.Sprint(furthest)
		digests = make(map[string][]string)
		for _, n := range nodes {
			out, errOut, ok := Run(w.T, "metadata", "digest", "--at", at, n.Data())
			if !ok || !strings.HasPrefix(out, "offset "+at+" ") {
				w.T.Logf("%s: %s%s", n.Data(), out, errOut)
				return false
			}
			digests[out] = append(digests[out], n.Data())
		}
		return true
	})
	if len(digests) != 1 {
		w.T.Errorf("the metadata differs: %v", digests)
		for _, dirs := range digests {
			w.T.Log(MustRun(w.T, "metadata", "diff", "--fields", nodes[0].Data()+"@"+at, dirs[0]+"@"+at))
		}
	}
}

// SameLogs waits until every node has as many bytes of each topic as the first, because the ISR
// changes only after a delay. It then kills all nodes and compares the bytes of each partition's
// replicas.
func (w *World) SameLogs(topics ...string) {
	w.T.Helper()
	w.Await("replicas of the same size", func() bool {
		for _, topic := range topics {
			first := w.logSizes(0, topic)
			for i := range w.Nodes {
				if !maps.Equal(w.logSizes(i, topic), first) {
					return false
				}
			}
		}
		return true
	})
	for _, n := range w.Nodes {
		n.Kill()
	}
	for _, topic := range topics {
		first := w.Logs(0, topic)
		if len(first) == 0 {
			w.T.Errorf("node 1 has no log of %s", topic)
		}
		for i := 1; i < len(w.Nodes); i++ {
			other := w.Logs(i, topic)
			if len(other) != len(first) {
				w.T.Errorf("node %d has %d partitions of %s, node 1 %d", i+1, len(other), topic, len(first))
			}
			for dir, data := range first {
				if !bytes.Equal(data, other[dir]) {
					w.T.Errorf("%s: node %d has %d bytes, node 1 %d others", dir, i+1, len(other[dir]), len(data))
				}
			}
		}
	}
}

// Logs returns the bytes of a topic's partitions on a node, by directory.
func (w *World) Logs(node int, topic string) map[string][]byte {
	w.T.Helper()
	out := make(map[string][]byte)
	for _, file := range w.logFiles(node, topic) {
		data := check.ReadFile(w.T, file)
		dir := filepath.Base(filepath.Dir(file))
		out[dir] = append(out[dir], data...)
	}
	return out
}

// logSizes returns the sizes of what Logs returns. A running node may delete files meanwhile.
func (w *World) logSizes(node int, topic string) map[string]int64 {
	w.T.Helper()
	out := make(map[string]int64)
	for _, file := range w.logFiles(node, topic) {
		if info, err := os.Stat(file); err == nil {
			out[filepath.Base(filepath.Dir(file))] += info.Size()
		}
	}
	return out
}

// logFiles returns the segments of a topic's partitions on a node, in order.
func (w *World) logFiles(node int, topic string) []string {
	w.T.Helper()
	files := check.Glob(w.T, filepath.Join(w.Nodes[node].Data()+"*", topic+"-*", "*.log"))
	slices.Sort(files)
	return slices.DeleteFunc(files, func(file string) bool {
		// The node was killed before the directory had its topic ID, or before it was deleted.
		dir := filepath.Dir(file)
		return strings.HasSuffix(dir, "-stray") || strings.HasSuffix(dir, "-delete")
	})
}

// Logged waits for a line in a node's log. The line may be a warning or an error.
func (w *World) Logged(n *Node, text string) {
	w.T.Helper()
	nodelog.Expect(w.T, text)
	w.Await(fmt.Sprintf("the line %q in a log", text), func() bool { return strings.Contains(n.Log(), text) })
}

// MustHave fails the test if a topic lacks one of the values.
func (w *World) MustHave(topic string, values []string) {
	w.T.Helper()
	got := w.Consume(topic, len(values))
	for _, v := range values {
		if !slices.Contains(got, v) {
			w.T.Errorf("%s lacks %s, which was acknowledged", topic, v)
		}
	}
}

// Leader returns the leader of a topic's first partition.
func (w *World) Leader(topic string) int32 {
	w.T.Helper()
	var leader int32
	w.Await("a leader of "+topic, func() bool {
		parts := w.Partitions(topic)
		if len(parts) == 0 {
			return false
		}
		leader = parts[0].Leader
		return leader > 0
	})
	return leader
}
