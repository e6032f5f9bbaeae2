//go:build integration

package limits

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/integration/internal/rawconn"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// startCapped starts a node with 1 GiB of memory, which the kernel enforces.
func startCapped(t *testing.T, settings ...string) *smallNode {
	t.Helper()
	n := harness.New(t, settings...)
	n.Wrap(harness.Need(t, "prlimit", "apt-get install util-linux"), fmt.Sprint("--data=", 1<<30))
	n.Restart()
	return &smallNode{node: n, World: n.World()}
}

// Each input runs on its own node with 1 GiB: the usual load, ten times that, and then enough to
// pass the limit. A second client works all the time, and does not retry.
func TestStateStaysWithinItsLimits(t *testing.T) {
	harness.Soak(t)
	nodelog.Expect(t, "at the memory limit for", "producer states are near their limit")
	for _, in := range stateInputs {
		t.Run(in.name, func(t *testing.T) {
			s := startCapped(t, grouptest.Settings("offsets.topic.num.partitions=4", "transaction.state.log.num.partitions=4",
				"share.coordinator.state.topic.num.partitions=4")...)
			step, stop := in.prepare(s), s.startSecondClient()
			defer stop()

			var done, refused atomic.Int64
			grow := func(to int64) (mib int64) {
				concurrently(in.connections, func() {
					c := s.connect()
					for i := done.Add(1); i <= to && !t.Failed(); i = done.Add(1) {
						if code := step(c, int(i)); code != protocol.None && code == in.refusal {
							refused.Add(1)
						} else if code != protocol.None {
							t.Errorf("step %d: %v", i, code)
						}
					}
				})
				done.Store(to)
				return s.node.Usage().RSS >> 20
			}
			idle := s.node.Usage().RSS >> 20
			usual, tenfold := grow(in.usual), grow(10*in.usual)
			// The slack is for the phase of the garbage collector.
			if tenfold-idle > 10*max(usual-idle, 0)+64 {
				t.Errorf("RSS is %d MiB when idle, %d MiB at the usual load and %d MiB at ten times that", idle, usual, tenfold)
			}
			grow(in.flood)
			health, _, _ := harness.Run(t, "cluster", "health", "-b", s.node.Address)
			if (refused.Load() > 0) != (in.refusal != protocol.None) || strings.Contains(health, "at its limit for "+in.reported) != (in.reported != "") {
				t.Errorf("%d steps were refused, and health says:\n%s", refused.Load(), health)
			}
			t.Logf("RSS idle %d, usual %d, tenfold %d, peak %d MiB; %d of %d refused", idle, usual, tenfold, s.node.Usage().Peak>>20, refused.Load(), in.flood)
		})
	}
}

// connection sends requests of any version, one at a time. Any goroutine may use it.
type connection struct {
	*rawconn.Conn
	t *testing.T
}

func (s *smallNode) connect() connection {
	return connection{&rawconn.Conn{Conn: s.dial(), Timeout: time.Minute}, s.T}
}

// ask returns false if the node has not responded.
func ask[R kmsg.Response](c connection, req kmsg.Request) (R, bool) {
	sent := c.Send(req)
	resp, err := c.Receive()
	if err = cmp.Or(sent, err); err != nil {
		c.t.Error(err)
	}
	return resp.(R), err == nil
}

func (c connection) initID(id string) *kmsg.InitProducerIDResponse {
	resp, _ := ask[*kmsg.InitProducerIDResponse](c, &kmsg.InitProducerIDRequest{Version: 1, TransactionalID: &id, TransactionTimeoutMillis: 900_000})
	return resp
}

func (c connection) begin(id string, p *kmsg.InitProducerIDResponse, topic string, partitions ...int32) protocol.Error {
	resp, ok := ask[*kmsg.AddPartitionsToTxnResponse](c, &kmsg.AddPartitionsToTxnRequest{
		Version: 2, TransactionalID: id, ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: topic, Partitions: partitions}},
	})
	if !ok {
		return protocol.ErrNetworkException
	}
	return protocol.Error(resp.Topics[0].Partitions[0].ErrorCode)
}

func (c connection) commit(req *kmsg.OffsetCommitRequest) protocol.Error {
	if resp, ok := ask[*kmsg.OffsetCommitResponse](c, req); ok {
		return protocol.Error(resp.Topics[0].Partitions[0].ErrorCode)
	}
	return protocol.ErrNetworkException
}

func (c connection) produce(req *kmsg.ProduceRequest) protocol.Error {
	if resp, ok := ask[*kmsg.ProduceResponse](c, req); ok {
		return protocol.Error(resp.Topics[0].Partitions[0].ErrorCode)
	}
	return protocol.ErrNetworkException
}

func (c connection) heartbeat(group, pattern string, epoch int32) protocol.Error {
	resp, _ := ask[*kmsg.ConsumerGroupHeartbeatResponse](c, &kmsg.ConsumerGroupHeartbeatRequest{
		Version: 1, Group: group, MemberID: "m", MemberEpoch: epoch, RebalanceTimeoutMillis: 60_000, SubscribedTopicRegex: &pattern,
		Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	})
	return protocol.Error(resp.ErrorCode)
}

// joinShare creates a share group, and returns the fetch that opens its session.
func (s *smallNode) joinShare(group, topic string, partitions int32) *kmsg.ShareFetchRequest {
	grouptest.Configure(s.World, group, "share.auto.offset.reset", "earliest")
	grouptest.Settle(int(partitions), grouptest.Join(s.World, grouptest.Share, group, "m", topic))
	wanted := kmsg.ShareFetchRequestTopic{TopicID: s.TopicID(topic)}
	for p := range partitions {
		wanted.Partitions = append(wanted.Partitions, kmsg.ShareFetchRequestTopicPartition{Partition: p})
	}
	return &kmsg.ShareFetchRequest{
		Version: 2, GroupID: &group, MemberID: new("m"), MaxWaitMillis: 30_000, MinBytes: 1, MaxBytes: 1 << 20, MaxRecords: 500, BatchSize: 500,
		Topics: []kmsg.ShareFetchRequestTopic{wanted},
	}
}

// shareFetch returns the first error, and the last offset that was acquired or −1.
func (c connection) shareFetch(req *kmsg.ShareFetchRequest) (code protocol.Error, last int64) {
	resp, _ := ask[*kmsg.ShareFetchResponse](c, req)
	req.ShareSessionEpoch++
	code, last = protocol.Error(resp.ErrorCode), -1
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			code = cmp.Or(code, protocol.Error(p.ErrorCode), protocol.Error(p.AcknowledgeErrorCode))
			for _, acquired := range p.AcquiredRecords {
				last = acquired.LastOffset
			}
		}
	}
	return code, last
}

// startSecondClient uses every coordinator in a loop, until the result is called.
func (s *smallNode) startSecondClient() (stop func()) {
	s.CreateOn("second", []int32{1})
	s.CreateOn("transactional", []int32{1})
	s.Commit("offsets", "second", 0)
	c, fetch, records := s.connect(), s.joinShare("queue", "second", 1), batchOf(batch.Options{}, 10)
	harness.Ask[*kmsg.FindCoordinatorResponse](s.World, &kmsg.FindCoordinatorRequest{CoordinatorType: 1, CoordinatorKeys: []string{"second"}})
	// These reach all partitions of the coordinators' topics, which must have been loaded.
	for _, key := range strings.Split("abcd", "") {
		s.Await("the coordinators of "+key, func() bool { return c.initID(key).ErrorCode == 0 && c.heartbeat(key, "none", 0) == protocol.None })
	}
	producer, commit := c.initID("second"), commitOf(7, "offsets", 1)
	commit.Topics[0].Topic = "second"
	round := func(offset int64) []protocol.Error {
		begun := protocol.ErrConcurrentTransactions // while the markers of the last round are written
		for begun == protocol.ErrConcurrentTransactions {
			begun = c.begin("second", producer, "transactional", 0)
		}
		ended, _ := ask[*kmsg.EndTxnResponse](c, &kmsg.EndTxnRequest{TransactionalID: "second", ProducerID: producer.ProducerID, Commit: true})
		produced := c.produce(produceOf("second", 1, records))
		fetched, last := c.shareFetch(fetch)
		if last != offset {
			s.T.Errorf("the second client has acquired offset %d, want %d", last, offset)
		}
		fetch.Topics[0].Partitions[0].AcknowledgementBatches = []kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{
			{FirstOffset: offset, LastOffset: offset, AcknowledgeTypes: []int8{1}},
		}
		return []protocol.Error{begun, protocol.Error(ended.ErrorCode), produced, fetched, c.commit(commit), c.heartbeat("pattern", "sec.*", 0)}
	}
	ctx, cancel := context.WithCancel(s.T.Context())
	var running sync.WaitGroup
	started := make(chan struct{})
	running.Go(func() {
		for offset, more := int64(0), true; more; offset++ {
			more = wait.Sleep(ctx, 50*time.Millisecond) && !s.T.Failed()
			if codes := round(offset); slices.Max(codes) != protocol.None || slices.Min(codes) != protocol.None {
				s.T.Errorf("the second client got %v in round %d", codes, offset)
			}
			if offset == 0 {
				close(started)
			}
		}
	})
	<-started
	return func() {
		cancel()
		running.Wait()
	}
}
