package mirror

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/base/wait"
)

// belief is the metadata of one broker of a source. Brokers are named by letters, and "a" has the address "a:1".
type belief struct {
	brokers string
	leader  rune
	epoch   int32
}

// dividedSource is a source with the empty topic "t", whose brokers can disagree. One without a belief is unreachable.
type dividedSource struct {
	bootstrap  string
	version    int16 // of Metadata
	partitions int

	mu         sync.Mutex
	beliefs    map[rune]belief
	topicReads int
}

func (s *dividedSource) set(brokers string, b belief) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.beliefs == nil {
		s.beliefs = make(map[rune]belief)
	}
	for _, id := range brokers {
		s.beliefs[id] = b
	}
}

func (s *dividedSource) serve(m *mirror) {
	m.cfg.Open = func(string) (Access, error) {
		return Access{Bootstrap: []string{s.bootstrap}, Dial: func(_ context.Context, address string, _ bool) (peer.Conn, error) {
			return dividedConn{s, rune(address[0])}, nil
		}}, nil
	}
}

type dividedConn struct {
	*dividedSource
	id rune
}

func (c dividedConn) Version(kmsg.Request) (int16, error) { return c.version, nil }
func (c dividedConn) Close() error                        { return nil }

func (c dividedConn) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	asked, isMetadata := req.(*kmsg.MetadataRequest)
	withTopic := isMetadata && (asked.Topics == nil || len(asked.Topics) > 0)
	c.mu.Lock()
	b := c.beliefs[c.id]
	if withTopic {
		c.topicReads++
	}
	c.mu.Unlock()
	if b.brokers == "" {
		wait.Sleep(ctx, requestTimeout)
		return nil, context.DeadlineExceeded
	}
	if !isMetadata {
		wait.Sleep(ctx, maxWait)
		return &kmsg.FetchResponse{}, ctx.Err()
	}
	resp := &kmsg.MetadataResponse{Version: c.version, ClusterID: new("")}
	for _, id := range b.brokers {
		resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: id, Host: string(id), Port: 1})
	}
	if withTopic {
		topic := kmsg.MetadataResponseTopic{Topic: new("t")}
		for i := range int32(max(c.partitions, 1)) {
			topic.Partitions = append(topic.Partitions, kmsg.MetadataResponseTopicPartition{Partition: i, Leader: b.leader, LeaderEpoch: b.epoch})
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return resp, nil
}

// testRouter runs a router, whose partition is at first on broker a of a, b and c, in leader epoch 5.
func testRouter(t *testing.T, s *dividedSource, test func(*testing.T, *copyTest)) {
	testCopy(t, func(t *testing.T, c *copyTest) {
		s.set("abc", belief{"abc", 'a', 5})
		s.serve(c.mirror)
		r := c.fetcher.router
		r.partitions = map[*replica.Partition]*partition{c.replica: c.partition}
		c.routeAgain()
		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		running.Go(func() { r.run(t.Context()) })
		c.mustFetchFrom(t, 10*time.Second, "a:1")
		test(t, c)
	})
}

func (c *copyTest) routeAgain() {
	c.partition.mu.Lock()
	c.backoff.Reset()
	owner := c.owner
	c.partition.mu.Unlock()
	owner.finish(c.partition, errors.New("the fetch has failed"))
}

// mustFetchFrom checks the address of the partition's fetcher after some time. It is empty if there is none.
func (c *copyTest) mustFetchFrom(t *testing.T, after time.Duration, want string) {
	t.Helper()
	time.Sleep(after)
	c.partition.mu.Lock()
	defer c.partition.mu.Unlock()
	got := ""
	if c.owner != nil {
		got = c.owner.address
	}
	if got != want {
		t.Fatalf("the partition fetches from %q, want %q; its error is %v", got, want, c.failure.Err)
	}
}

func TestPartitionLeavesADeposedLeaderAndDoesNotReturn(t *testing.T) {
	for _, version := range []int16{7, 12} {
		for _, bootstrap := range []string{"a:1", "b:1", "alias-of-a:1"} {
			t.Run(fmt.Sprint("Metadata ", version, " from ", bootstrap), func(t *testing.T) {
				s := &dividedSource{bootstrap: bootstrap, version: version, partitions: 10_000}
				testRouter(t, s, func(t *testing.T, c *copyTest) {
					s.set("bc", belief{"bc", 'b', 6})
					c.mustFetchFrom(t, 10*time.Second, "b:1")
					for range 300 {
						c.mustFetchFrom(t, time.Second, "b:1")
					}
					s.set("bc", belief{})
					c.mustFetchFrom(t, 10*time.Minute, "")
					s.set("ab", belief{"ab", 'a', 7})
					c.mustFetchFrom(t, time.Minute, "a:1")
				})
			})
		}
	}
}

func TestPartitionLeavesADeposedLeaderThatIsStillListed(t *testing.T) {
	s := &dividedSource{bootstrap: "a:1", version: 12}
	testRouter(t, s, func(t *testing.T, c *copyTest) {
		s.set("bc", belief{"abc", 'b', 6})
		for range 10 {
			c.mustFetchFrom(t, 7*time.Second, "b:1")
		}
	})
}

func TestPartitionLeavesADeposedLeaderWithoutASuccessor(t *testing.T) {
	s := &dividedSource{bootstrap: "a:1", version: 12}
	testRouter(t, s, func(t *testing.T, c *copyTest) {
		s.set("bc", belief{"bc", -1, 6})
		for range 10 {
			c.mustFetchFrom(t, 7*time.Second, "")
		}
	})
}

func TestPartitionFollowsASourceWhoseEpochsFall(t *testing.T) {
	s := &dividedSource{bootstrap: "a:1", version: 12}
	testRouter(t, s, func(t *testing.T, c *copyTest) {
		s.set("abc", belief{"abc", 'c', 0})
		c.mustFetchFrom(t, 7*time.Second, "c:1")
	})
}

func TestUnreachableBrokerDoesNotDelayRouting(t *testing.T) {
	s := &dividedSource{bootstrap: "a:1", version: 12}
	testRouter(t, s, func(t *testing.T, c *copyTest) {
		s.set("b", belief{})
		for range 300 {
			c.routeAgain()
			c.mustFetchFrom(t, 100*time.Millisecond, "a:1")
		}
		s.set("c", belief{"bc", 'c', 6})
		c.mustFetchFrom(t, 15*time.Second, "c:1")
	})
}

func TestLeadersOfManyIdlePartitionsAreRarelyRead(t *testing.T) {
	s := &dividedSource{bootstrap: "a:1", version: 12, partitions: 10_000}
	testRouter(t, s, func(t *testing.T, c *copyTest) {
		c.mustFetchFrom(t, time.Hour, "a:1")
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.topicReads > 40 {
			t.Errorf("the leaders were read %d times in an hour", s.topicReads)
		}
	})
}

// The syncer reads the configs from the seed.
func TestSeedChangesOnceWhenItsBrokerIsCutOff(t *testing.T) {
	testCopy(t, func(t *testing.T, c *copyTest) {
		divided := &dividedSource{bootstrap: "a:1", version: 12}
		divided.set("a", belief{"abc", 'b', 5})
		divided.set("bcd", belief{"bcd", 'b', 5})
		divided.serve(c.mirror)
		s, seeds := newSource(c.mirror), ""
		defer s.close()
		for range 10 {
			if _, err := s.describe(t.Context(), nil); err != nil {
				t.Fatal(err)
			}
			seeds += s.seed[:1]
			time.Sleep(5 * time.Second)
		}
		if want := "abbbbbbbbb"; seeds != want {
			t.Errorf("the seeds are %s, want %s", seeds, want)
		}
	})
}

func TestRefusalOfOldMetadataNamesEventHubs(t *testing.T) {
	_, err := new(mirror).describeTopics(t.Context(), dividedConn{&dividedSource{version: 5}, 'a'}, nil)
	if err == nil || !strings.Contains(err.Error(), "Azure Event Hubs is not supported") {
		t.Errorf("got %v", err)
	}
}
