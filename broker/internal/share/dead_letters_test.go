package share

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/broker/internal/share/inflight"
	"github.com/klamm/klamm/broker/internal/share/sharestate"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// letterWriters is how many of the tests' writers fit into the budget for dead letters.
const letterWriters = 4

// acceptingLeader accepts every Produce request.
type acceptingLeader struct{ peer.Conn }

func (acceptingLeader) Close() error { return nil }

func (acceptingLeader) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	var resp kmsg.ProduceResponse
	for _, t := range req.(*kmsg.ProduceRequest).Topics {
		resp.Topics = append(resp.Topics, kmsg.ProduceResponseTopic{Topic: t.Topic, Partitions: make([]kmsg.ProduceResponseTopicPartition, 1)})
	}
	return &resp, nil
}

// letterTest is a service with the dead-letter topics dlq.online and dlq.offline, which has no leader.
type letterTest struct {
	*Service
	t       *testing.T
	writers sync.WaitGroup
	ended   atomic.Int32 // writers
}

func newLetterTest(t *testing.T) *letterTest {
	delta := metadata.NewDelta(metadata.Empty())
	for name, leader := range map[string]protocol.NodeID{"dlq.online": 1, "dlq.offline": protocol.NoNode} {
		id, replicas := protocol.NewUUID(), []protocol.NodeID{1}
		for _, r := range []record.Record{
			&record.Topic{Name: name, TopicID: id},
			&record.Partition{TopicID: id, Replicas: replicas, ISR: replicas, Leader: leader},
			&record.Config{ResourceType: metadata.ResourceTopic, ResourceName: name, Name: config.DeadLetterTopicKey, Value: new("true")},
			&record.Config{ResourceType: metadata.ResourceTopic, ResourceName: name, Name: "max.message.bytes", Value: new("1024")},
		} {
			if err := delta.Replay(r); err != nil {
				t.Fatal(err)
			}
		}
	}
	const writerBytes = 2 * 1024
	s := New(Config{
		Share: config.Share{MaxSessions: 100}, PartitionBytes: 4 * letterWriters * writerBytes, Static: config.FromMap(nil),
		Dial: func(context.Context, protocol.NodeID) (peer.Conn, error) { return acceptingLeader{}, nil },
	}, zerolog.Nop())
	s.image.Store(delta.Apply(1, 1, 0))
	go s.deadLetters.Run(t.Context())
	return &letterTest{Service: s, t: t}
}

// write has share partitions of a new group write two dead letters each, until they all wait.
func (l *letterTest) write(group, topic string, partitions int) {
	g := expecter(l.t)(nil)(l.Open(l.t.Context(), group, "m", nil)).group
	g.settings.Store(&settings{image: l.image.Load(), deadLetterTopic: topic})
	for range partitions {
		p := newPartition(l.Service, g, sharestate.Partition{}, new(replica.Partition), 0)
		l.writers.Go(func() {
			defer l.ended.Add(1)
			err := p.writeDeadLetters(l.t.Context(), []inflight.DeadLetter{{Range: inflight.Range{Last: 1}}})
			if (err == nil) != (topic == "dlq.online") {
				l.t.Errorf("writing to %s: %v", topic, err)
			}
		})
	}
	synctest.Wait()
}

func TestDeadLettersBeyondTheBudgetWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLetterTest(t)
		for _, group := range []string{"a", "b", "c"} {
			l.write(group, "dlq.offline", 2)
		}
		time.Sleep(retryTimeout + time.Second)
		if ended := l.ended.Load(); ended != letterWriters {
			t.Errorf("%d of 6 writers have had their turn, want %d", ended, letterWriters)
		}
		l.writers.Wait()
		if !l.letterMemory.TryAcquire(l.letterLimit()) {
			t.Error("writers that have failed still hold memory")
		}
	})
}

func TestUnavailableDeadLetterTopicDoesNotDelayOtherGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLetterTest(t)
		l.write("stuck", "dlq.offline", 10*letterWriters)
		l.write("healthy", "dlq.online", 10)
		if written := l.counters.deadLetters.Load(); written != 20 {
			t.Errorf("the other group has written %d of 20 dead letters", written)
		}
		l.writers.Wait()
	})
}
