package proof

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

const (
	// followerTimeout is how long the followers may take before a barrier is tried.
	followerTimeout = 500 * time.Millisecond
	// A follower is not asked for slowFollowerPause after it was late, and for deniedFollowerPause after
	// it has denied the request. Kafka and earlier releases require the permission to describe the topic.
	slowFollowerPause, deniedFollowerPause = 5 * time.Second, 10 * time.Minute
)

// Followers asks the other replicas of a partition whether a leader epoch is still current. Only a replica can
// succeed the leader, and it knows the next epoch before it leads. So if all of them still know the old epoch
// after a request has arrived, no successor had acted by then. This proof writes nothing.
//
// The request is a ListOffsets with the current leader epoch, which fails if the replica knows another epoch.
type Followers struct {
	topic   string
	batcher *peer.Batcher[int32, followerQuestion]

	mu          sync.Mutex // a leaf
	pausedUntil map[protocol.NodeID]time.Time
}

type followerQuestion struct {
	partition int32
	epoch     protocol.LeaderEpoch
	results   chan<- followerResult
}

func (q followerQuestion) Key() int32  { return q.partition }
func (q followerQuestion) Weight() int { return 1 }

type followerResult struct {
	follower protocol.NodeID
	agrees   bool
}

// NewFollowers returns a Followers for the partitions of a topic.
func NewFollowers(topic string, dial peer.Dial) *Followers {
	f := &Followers{topic: topic, pausedUntil: make(map[protocol.NodeID]time.Time)}
	f.batcher = peer.NewBatcher(dial, f.send)
	return f
}

// Run sends the requests until ctx ends.
func (f *Followers) Run(ctx context.Context) error {
	f.batcher.Run(ctx)
	return nil
}

// Confirm reports whether all followers of a partition have confirmed its leader epoch. False proves nothing.
func (f *Followers) Confirm(ctx context.Context, p *metadata.Partition) bool {
	if f.isAnyPaused(p.Replicas) {
		return false
	}
	results := make(chan followerResult, len(p.Replicas)) // no sender waits, even after this call has returned
	awaited := make(map[protocol.NodeID]bool)
	for _, id := range p.Replicas {
		if id != p.Leader {
			awaited[id] = true
			f.batcher.Add(id, followerQuestion{p.ID, p.LeaderEpoch, results})
		}
	}
	timeout := time.NewTimer(followerTimeout)
	defer timeout.Stop()
	for len(awaited) > 0 {
		select {
		case result := <-results:
			if !result.agrees {
				return false
			}
			delete(awaited, result.follower)
		case <-timeout.C:
			for id := range awaited {
				f.pause(id, slowFollowerPause)
			}
			return false
		case <-ctx.Done():
			return false
		}
	}
	return true
}

func (f *Followers) pause(id protocol.NodeID, d time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.pausedUntil[id] = time.Now().Add(d)
}

func (f *Followers) isAnyPaused(ids []protocol.NodeID) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.ContainsFunc(ids, func(id protocol.NodeID) bool { return time.Now().Before(f.pausedUntil[id]) })
}

func (f *Followers) send(ctx context.Context, link *peer.Link, questions []followerQuestion) {
	topic := kmsg.ListOffsetsRequestTopic{Topic: f.topic}
	for _, q := range questions {
		topic.Partitions = append(topic.Partitions, kmsg.ListOffsetsRequestTopicPartition{
			Partition: q.partition, CurrentLeaderEpoch: int32(q.epoch), Timestamp: peer.EarliestTimestamp,
		})
	}
	req := &kmsg.ListOffsetsRequest{ReplicaID: protocol.DebuggingReplica, Topics: []kmsg.ListOffsetsRequestTopic{topic}}
	agrees := make(map[int32]bool)
	if resp, err := peer.Request[*kmsg.ListOffsetsResponse](ctx, link, req); err == nil && len(resp.Topics) == 1 {
		for _, p := range resp.Topics[0].Partitions {
			agrees[p.Partition] = p.ErrorCode == 0
			if protocol.Error(p.ErrorCode) == protocol.ErrTopicAuthorizationFailed {
				f.pause(link.Broker, deniedFollowerPause)
			}
		}
	}
	for _, q := range questions {
		q.results <- followerResult{link.Broker, agrees[q.partition]}
	}
}
