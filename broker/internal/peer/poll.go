package peer

import (
	"context"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// pollTimeout limits one call of Poller.Ask.
const pollTimeout = 10 * time.Second

// EarliestTimestamp selects the log start offset, which a replica finds without reading its log.
const EarliestTimestamp = -2

// RequestFunc sends one request to another broker. Dial.Request is one.
type RequestFunc func(ctx context.Context, broker protocol.NodeID, req kmsg.Request) (kmsg.Response, error)

// Queries holds the questions for the replicas on each broker. A question is a tagged field of a
// ListOffsets partition, which Kafka and earlier releases skip (KIP-482).
type Queries map[protocol.NodeID][]kmsg.ListOffsetsRequestTopic

// Add adds a question for a broker's replica of a partition.
func (q Queries) Add(broker protocol.NodeID, tp protocol.TopicPartition, question kmsg.Tags) {
	p := kmsg.ListOffsetsRequestTopicPartition{Partition: tp.Partition, CurrentLeaderEpoch: -1, Timestamp: EarliestTimestamp, UnknownTags: question}
	q[broker] = append(q[broker], kmsg.ListOffsetsRequestTopic{Topic: tp.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}})
}

// Poller asks replicas on other brokers about their logs. It is safe for concurrent use.
type Poller struct {
	Log     zerolog.Logger
	denials Denials
}

// Ask sends one request to each broker, and waits for all of them. It calls responded, one call at a
// time, with the tagged fields of each partition that has no error.
func (p *Poller) Ask(ctx context.Context, send RequestFunc, queries Queries, responded func(protocol.NodeID, protocol.TopicPartition, *kmsg.Tags)) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	var mu sync.Mutex // serializes responded
	var polls sync.WaitGroup
	for id, topics := range queries {
		polls.Go(func() {
			resp, err := send(ctx, id, &kmsg.ListOffsetsRequest{ReplicaID: protocol.DebuggingReplica, Topics: topics, TimeoutMillis: int32(pollTimeout.Milliseconds())})
			if err != nil {
				p.Log.Debug().Err(err).Int32("replica", int32(id)).Msg("cannot ask a replica about its log")
				return
			}
			mu.Lock()
			defer mu.Unlock()
			for _, t := range resp.(*kmsg.ListOffsetsResponse).Topics {
				for _, result := range t.Partitions {
					p.denials.Check(p.Log, kmsg.ListOffsets, protocol.Error(result.ErrorCode))
					if result.ErrorCode == 0 {
						responded(id, protocol.TopicPartition{Topic: t.Topic, Partition: result.Partition}, &result.UnknownTags)
					}
				}
			}
		})
	}
	polls.Wait()
}
