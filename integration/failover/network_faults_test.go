//go:build integration

package failover

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

// These bugs of other servers need a node that is cut off. See package regressions.

// Elsewhere a follower never finished truncating after several elections without
// a record between them: it kept entries of epochs that its leader did not have.
// It rejoins the in-sync set.
func TestB039ElectionsWithoutWrites(t *testing.T) {
	w := startLoaded(t)
	before := w.elections()
	pair := w.Others(w.Controller())
	w.place("t", pair...)
	w.Produce("t", "before")
	lead := func(ids ...int32) {
		w.Move("t", ids)
		w.elect("t", ids[0])
	}
	lead(pair[1], pair[0])
	lead(pair[0], pair[1])
	lead(pair[1], pair[0])
	w.net.Isolate(pair[1])
	w.AwaitISR("t", pair[0])
	w.net.Heal()
	w.AwaitISR("t", pair...)
	lead(pair[0], pair[1])
	lead(pair[1], pair[0])
	w.Produce("t", "after")
	w.AwaitISR("t", pair...)
	w.MustHave("t", []string{"before", "after"})
	w.whole(before, 0)
}

// Elsewhere a deposed leader adopted the new leader's high watermark before it had truncated its
// own extra records, and served them to consumers.
func TestB041DeposedLeader(t *testing.T) {
	w := startLoaded(t)
	before := w.elections()
	controller := w.Controller()
	rest := w.Others(controller)
	old := rest[0]
	w.place("t", old, rest[1], controller)
	w.Produce("t", "before")
	careless := w.only(old, kgo.RequiredAcks(kgo.LeaderAck()))
	w.net.Isolate(old)
	check.NoError(t, careless.ProduceSync(w.Within(), &kgo.Record{Topic: "t", Value: []byte("of the old leader")}).FirstErr())
	shown := w.readAt(old, "t")
	w.AwaitISR("t", rest[1], controller)
	w.Produce("t", "of the new leader", "and more")
	w.net.Heal()
	w.AwaitISR("t", 1, 2, 3)
	w.elect("t", old)
	w.Await("the new leader's record at the old one", func() bool { return bytes.Contains(shown(), []byte("of the new leader")) })
	if bytes.Contains(shown(), []byte("of the old leader")) {
		t.Error("a consumer was shown a record that is not there any more")
	}
	w.load.topics = append(w.load.topics, "t")
	w.whole(before, 0)
}

// Elsewhere a stale controller responded that a leader's epoch was fenced, and the leader resigned.
// It must respond with NOT_CONTROLLER.
func TestB054DeposedController(t *testing.T) {
	w := startLoaded(t)
	old := w.Controller()
	before := w.elections()
	rest := w.Others(old)
	w.place("t", rest[0], rest[1], old)
	metadata := harness.Ask[*kmsg.MetadataResponse](w.World, harness.MetadataRequest("t"))
	w.net.Isolate(old)
	w.AwaitISR("t", rest...)

	partition := kmsg.AlterPartitionRequestTopicPartition{LeaderEpoch: metadata.Topics[0].Partitions[0].LeaderEpoch + 1, NewISR: rest}
	topic := kmsg.AlterPartitionRequestTopic{TopicID: metadata.Topics[0].TopicID, Partitions: []kmsg.AlterPartitionRequestTopicPartition{partition}}
	req := kmsg.NewPtrAlterPartitionRequest()
	req.BrokerID, req.Topics = rest[0], append(req.Topics, topic)
	asking := w.NewClient(kgo.SeedBrokers(w.Node(old).Controller))
	resp, err := asking.SeedBrokers()[0].Request(w.Within(), req)
	check.NoError(t, err)
	if code := protocol.Error(resp.(*kmsg.AlterPartitionResponse).ErrorCode); code != protocol.ErrNotController {
		t.Errorf("the deposed controller answers %v", code)
	}
	w.whole(before, 1)
}

// Elsewhere an isolated coordinator responded to OffsetFetch with an error that clients do not
// retry, and two brokers listed one group. The error must be retriable, and once the cluster has
// settled each group must be on one broker (B125).
func TestB113IsolatedCoordinator(t *testing.T) {
	w := startLoaded(t)
	before := w.elections()
	alone := w.Others(w.Controller())[0]
	var at string // a group that is coordinated there
	var groups []string
	for i := 0; i < 20 || at == ""; i++ {
		group := fmt.Sprintf("group-%02d", i)
		groups = append(groups, group)
		if w.commit(group, loaded, alone) == alone {
			at = group
		}
	}
	w.AwaitISR(offsets, 1, 2, 3)
	// The coordinator waits up to offsets.commit.timeout.ms for proof that it leads.
	client := w.only(alone, kgo.RequestTimeoutOverhead(10*time.Second))
	w.net.Isolate(alone)
	codes := make(map[protocol.Error]int)
	for began := time.Now(); time.Since(began) < 2*session; wait.Sleep(t.Context(), 20*time.Millisecond) {
		group := kmsg.NewOffsetFetchRequestGroup()
		group.Group = at
		req := &kmsg.OffsetFetchRequest{RequireStable: true, Groups: []kmsg.OffsetFetchRequestGroup{group}}
		resp, err := client.Broker(int(alone)).Request(w.Within(), req)
		check.NoError(t, err)
		codes[protocol.Error(resp.(*kmsg.OffsetFetchResponse).Groups[0].ErrorCode)]++
	}
	t.Logf("OffsetFetch at the isolated coordinator: %v", codes)
	for code := range codes {
		switch code {
		case protocol.ErrCoordinatorLoadInProgress, protocol.ErrCoordinatorNotAvailable, protocol.ErrNotCoordinator, protocol.ErrUnstableOffsetCommit:
		default:
			t.Errorf("OffsetFetch is answered with %v", code)
		}
	}
	w.AwaitISR(offsets, w.Others(alone)...)
	if next := w.commit(at, loaded, w.Others(alone)[0]); next == alone {
		t.Errorf("%s is committed to by %d, which is cut off", at, next)
	}
	w.net.Heal()
	w.AwaitISR(offsets, 1, 2, 3)
	var listed map[string][]int32
	w.Await("each group at one broker", func() bool {
		listed = make(map[string][]int32)
		for id := range int32(3) {
			resp, err := w.Client.Broker(int(id+1)).Request(w.Within(), kmsg.NewPtrListGroupsRequest())
			check.NoError(t, err)
			for _, group := range resp.(*kmsg.ListGroupsResponse).Groups {
				listed[group.Group] = append(listed[group.Group], id+1)
			}
		}
		return !slices.ContainsFunc(groups, func(group string) bool { return len(listed[group]) != 1 })
	})
	if slices.Contains(listed[at], alone) {
		t.Errorf("%s is at %v", at, listed[at])
	}
	w.whole(before, 0)
}

const offsets = "__consumer_offsets"

// commit commits an offset of a group, at the coordinator that a broker names.
func (w *cutCluster) commit(group, topic string, asked int32) (coordinator int32) {
	w.T.Helper()
	req := requests.OffsetCommit(group, topic, clustertest.TopicID(w.World, topic), 0, 1)
	find := &kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{group}}
	w.Await("a commit of "+group, func() bool {
		found, err := w.Client.Broker(int(asked)).Request(w.Within(), find)
		if err != nil {
			return false
		}
		if coordinator = found.(*kmsg.FindCoordinatorResponse).Coordinators[0].NodeID; coordinator < 0 {
			return false
		}
		resp, err := w.Client.Broker(int(coordinator)).Request(w.Within(), req)
		return err == nil && resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode == 0
	})
	return coordinator
}

// elect makes the preferred replica of a topic's partition its leader.
func (w *cutCluster) elect(topic string, want int32) {
	w.T.Helper()
	req := requests.ElectLeaders(requests.Preferred, topic, 0)
	req.TimeoutMillis = 10_000
	w.Await("the preferred leader", func() bool {
		harness.Ask[*kmsg.ElectLeadersResponse](w.World, req)
		return w.Leader(topic) == want
	})
}

// readAt fetches a partition from its start at one node, repeatedly. The returned function gives
// all bytes received so far.
func (w *cutCluster) readAt(id int32, topic string) (shown func() []byte) {
	w.T.Helper()
	req := requests.Fetch(topic, clustertest.TopicID(w.World, topic), requests.From(0, 0))
	ctx, cancel := context.WithCancel(context.Background())
	var mu sync.Mutex
	var all []byte
	var reading sync.WaitGroup
	client := w.only(id)
	reading.Go(func() {
		for ctx.Err() == nil {
			if resp, err := client.Broker(int(id)).Request(ctx, req); err == nil {
				for _, t := range resp.(*kmsg.FetchResponse).Topics {
					mu.Lock()
					all = append(all, t.Partitions[0].RecordBatches...)
					mu.Unlock()
				}
			}
			wait.Sleep(ctx, 10*time.Millisecond)
		}
	})
	w.T.Cleanup(func() {
		cancel()
		reading.Wait()
	})
	return func() []byte {
		mu.Lock()
		defer mu.Unlock()
		return bytes.Clone(all)
	}
}
