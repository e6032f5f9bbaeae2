package share

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/broker/internal/share/sharestate"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/protocol"
)

// summaryTimeout leaves time to ask the leaders when one share coordinator is unavailable.
const summaryTimeout = 7 * time.Second

// Progress is how far a group has consumed a partition.
type Progress struct {
	// StartOffset is −1 if the group has no position in the partition.
	StartOffset int64
	LeaderEpoch protocol.LeaderEpoch
	// Lag counts the offsets below the high watermark that are not done, or is −1 if unknown.
	Lag int64
	Err error
}

// Progress asks the share coordinators and the leaders about share partitions, which may be of several groups.
func (s *Service) Progress(ctx context.Context, keys []sharestate.Key) []Progress {
	progress, img := make([]Progress, len(keys)), s.image.Load()
	byLeader := make(map[protocol.NodeID][]endQuery)
	asking, cancel := context.WithTimeout(ctx, summaryTimeout)
	defer cancel()
	for i, summary := range s.Summaries(asking, keys) {
		p := &progress[i]
		known, unknown := lookUp(img, keys[i].Partition)
		*p = Progress{StartOffset: sharestate.Unset, Lag: sharestate.Unset}
		switch {
		case unknown != nil: // which Kafka does not report as an error
		case summary.Err != nil:
			p.Err = summary.Err
		case summary.StartOffset == sharestate.Unset || summary.Complete == sharestate.Unset:
			p.StartOffset, p.LeaderEpoch = summary.StartOffset, summary.LeaderEpoch
		default:
			p.StartOffset, p.LeaderEpoch = summary.StartOffset, summary.LeaderEpoch
			topic, _ := img.TopicByID(keys[i].TopicID)
			byLeader[known.Leader] = append(byLeader[known.Leader], endQuery{keys[i].Partition, topic.Name, func(end int64, err error) {
				p.Err = err
				if err == nil {
					p.Lag = max(0, end-summary.StartOffset-int64(summary.Complete))
				}
			}})
		}
	}
	var leaders sync.WaitGroup
	for leader, queries := range byLeader {
		leaders.Go(func() { s.findEnds(ctx, leader, queries) })
	}
	leaders.Wait()
	return progress
}

// endQuery asks for a partition's high watermark.
type endQuery struct {
	id    sharestate.Partition
	topic string
	found func(end int64, err error)
}

func (s *Service) findEnds(ctx context.Context, leader protocol.NodeID, queries []endQuery) {
	if leader != s.cfg.Node && leader != protocol.NoNode {
		s.listEnds(ctx, leader, queries)
		return
	}
	for _, q := range queries {
		p, hosted := s.cfg.Replicas().Partition(q.id.TopicID, q.id.Index)
		if !hosted || leader == protocol.NoNode {
			q.found(0, protocol.ErrLeaderNotAvailable)
			continue
		}
		end, err := p.ListOffset(replica.ListOffsetRequest{Timestamp: replica.LatestTimestamp, Client: true, CurrentLeaderEpoch: -1})
		q.found(end.Offset, err)
	}
}

func (s *Service) listEnds(ctx context.Context, leader protocol.NodeID, queries []endQuery) {
	req := kmsg.NewPtrListOffsetsRequest()
	ends, position := make(map[protocol.TopicPartition]kmsg.ListOffsetsResponseTopicPartition), make(map[string]int)
	for _, q := range queries {
		tp := protocol.TopicPartition{Topic: q.topic, Partition: q.id.Index}
		if _, repeated := ends[tp]; repeated {
			continue
		}
		ends[tp] = kmsg.ListOffsetsResponseTopicPartition{ErrorCode: int16(protocol.ErrNetworkException)}
		if _, ok := position[q.topic]; !ok {
			position[q.topic], req.Topics = len(req.Topics), append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: q.topic})
		}
		t := &req.Topics[position[q.topic]]
		t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: q.id.Index, CurrentLeaderEpoch: -1, Timestamp: replica.LatestTimestamp})
	}
	link := &peer.Link{Broker: leader, Dial: s.cfg.Dial}
	defer link.Close()
	if resp, err := peer.Request[*kmsg.ListOffsetsResponse](ctx, link, req); err == nil {
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				ends[protocol.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = p
			}
		}
	}
	for _, q := range queries {
		end := ends[protocol.TopicPartition{Topic: q.topic, Partition: q.id.Index}]
		q.found(end.Offset, peer.ErrorOf(end.ErrorCode, nil))
	}
}
