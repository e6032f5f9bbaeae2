package tombstone

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

var topicID = protocol.UUID{1}

// fakeLog has expired tombstones until it gets a permit.
type fakeLog struct {
	compacted, permitted int64
	// onlyMarkers is set if nothing has reached its delete horizon. early is the kind of the permit.
	onlyMarkers, early bool
}

func (l *fakeLog) CompactionState() storage.CompactionState {
	return storage.CompactionState{FirstDirtyOffset: l.compacted, NeedsPermit: l.permitted == 0 && !l.onlyMarkers, NeedsEarlyPermit: l.onlyMarkers}
}

func (l *fakeLog) PermitRemoval(offset int64, _ time.Time) { l.permitted = offset }

func (l *fakeLog) PermitEarlyRemoval(offset int64, _ time.Time) { l.permitted, l.early = offset, true }

// cluster runs the service of broker 1, whose replica is compacted up to offset 5.
type cluster struct {
	t       *testing.T
	service Service
	log     fakeLog
	// next starts a poll.
	next chan struct{}

	// These describe broker 2.
	err               error
	code              protocol.Error
	compacted, wanted int64
	requests          int
}

func runCluster(t *testing.T, replicas []protocol.NodeID, test func(*cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{t: t, log: fakeLog{compacted: 5}, next: make(chan struct{})}
		local := Replica{
			TopicPartition: protocol.TopicPartition{Topic: "t"}, TopicID: topicID, Log: &c.log,
			Assignment: &metadata.Partition{Replicas: replicas, ISR: replicas},
			Respond:    func(Report) Report { return Report{TopicID: topicID, Offset: c.log.compacted} },
		}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer close(c.next)
		defer cancel()
		running.Go(func() {
			err := c.service.Run(ctx, Config{
				Node: 1, Replicas: slices.Values([]Replica{local}), Poller: new(peer.Poller), Request: c.respond,
				Interval: func() time.Duration { <-c.next; return time.Second },
			})
			if err != nil {
				t.Error(err)
			}
		})
		test(c)
	})
}

func (c *cluster) respond(_ context.Context, _ protocol.NodeID, req kmsg.Request) (kmsg.Response, error) {
	c.requests++
	if c.err != nil {
		return nil, c.err
	}
	asked := req.(*kmsg.ListOffsetsRequest).Topics[0]
	query, _ := ReportOf(&asked.Partitions[0].UnknownTags)
	c.wanted = query.Offset
	p := kmsg.ListOffsetsResponseTopicPartition{ErrorCode: int16(c.code)}
	Report{TopicID: topicID, Offset: c.compacted}.AddTo(&p.UnknownTags)
	return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{Topic: asked.Topic, Partitions: []kmsg.ListOffsetsResponseTopicPartition{p}}}}, nil
}

// poll runs one poll, and checks the permit and the reason for which broker 2 holds it back.
func (c *cluster) poll(permitted int64, held Reason) {
	c.t.Helper()
	c.next <- struct{}{}
	time.Sleep(time.Second)
	synctest.Wait()
	var reason Reason
	for _, h := range c.service.Holds() {
		reason += h.Reason
	}
	if c.log.permitted != permitted || reason != held {
		c.t.Fatalf("permitted up to %d and held as %q, want %d and %q", c.log.permitted, reason, permitted, held)
	}
}

func TestPermitFollowsTwoPollsThatFindAllReplicasCompacted(t *testing.T) {
	runCluster(t, []protocol.NodeID{1, 2}, func(c *cluster) {
		c.err = protocol.ErrBrokerNotAvailable
		c.poll(0, Unavailable)
		since := c.service.Holds()[0].Since
		c.err, c.code = nil, protocol.ErrKafkaStorageError
		c.poll(0, Unavailable)
		c.code = protocol.None
		c.poll(0, NotCompacted)
		c.poll(0, NotCompacted)
		if hold := c.service.Holds()[0]; c.wanted != 5 || hold.Replica != 2 || !hold.Since.Equal(since) {
			c.t.Errorf("broker 2 was asked to compact up to %d, and the hold is %+v; want 5, and a hold since %v", c.wanted, hold, since)
		}
		c.compacted = 5
		c.poll(0, "")
		c.poll(5, "")

		c.requests = 0
		c.poll(5, "")
		if c.requests > 0 {
			c.t.Error("a replica with nothing to remove polls the others")
		}
	})
}

func TestOnlyReplicaNeedsOnePollAndNoRequest(t *testing.T) {
	runCluster(t, []protocol.NodeID{1}, func(c *cluster) {
		c.poll(5, "")
		if c.requests > 0 {
			c.t.Errorf("sent %d requests", c.requests)
		}
	})
}
