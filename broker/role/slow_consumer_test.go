package role

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/internal/wire/remotereport"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/protocol/client"
)

// fetchOneBatch reads the next batch of each topic in one request, and advances the offsets.
func (n *node) fetchOneBatch(conn *client.Conn, topics []string, offsets []int64) (delivered []int64) {
	n.t.Helper()
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = 500, 1, 1<<20
	for i, topic := range topics {
		want := kmsg.NewFetchRequestTopicPartition()
		want.FetchOffset, want.PartitionMaxBytes = offsets[i], 30_000
		req.Topics = append(req.Topics, kmsg.FetchRequestTopic{TopicID: n.topicID(topic), Partitions: []kmsg.FetchRequestTopicPartition{want}})
	}
	resp, err := conn.Request(n.t.Context(), req)
	n.must(err)
	delivered = make([]int64, len(topics))
	for i, topic := range resp.(*kmsg.FetchResponse).Topics {
		p := topic.Partitions[0]
		n.mustSucceed(p.ErrorCode, &topics[i])
		if len(p.RecordBatches) > 0 {
			b, _, err := batch.Next(p.RecordBatches)
			n.must(err)
			offsets[i], delivered[i] = b.NextOffset(), int64(len(b))
		}
	}
	return delivered
}

func TestASlowConsumerAdvancesInRemoteAndLocalPartitions(t *testing.T) {
	const fetches, batches = 8, 12
	for _, c := range []struct {
		pause     time.Duration
		reconnect bool
		want      int64 // a connection whose pace is unknown gets a download with its next fetch
	}{
		{pause: 35 * time.Second, want: fetches - 1},
		{pause: 5 * time.Minute, want: fetches - 1},
		{pause: 35 * time.Second, reconnect: true, want: fetches / 2},
	} {
		t.Run(fmt.Sprintf("every %s, reconnecting: %t", c.pause, c.reconnect), func(t *testing.T) {
			withBroker(t, bucketSettings+" klamm.remote.audit.bytes.per.second=0", func(t *testing.T, n *node) {
				records := strings.Repeat("k="+strings.Repeat("v", 20_000)+" ", batches)
				n.create(topicRequest("local"))
				n.produce("local", records)
				n.create(topicRequest("remote", "remote.storage.enable=true", "internal.segment.bytes=30000", "local.retention.bytes=1"))
				n.produce("remote", records)
				n.awaitOffloaded(batches - 1)
				n.bucket.SetFaults(memstore.Faults{Latency: 100 * time.Millisecond})
				before := n.bucket.Counts().Downloaded

				var conn *client.Conn
				offsets, delivered := make([]int64, 2), int64(0)
				for range fetches {
					if conn == nil || c.reconnect {
						dialed, err := client.Dial(t.Context(), brokerAddress, client.Config{Dial: n.dial})
						n.must(err)
						defer dialed.Close()
						conn = dialed
					}
					delivered += n.fetchOneBatch(conn, []string{"local", "remote"}, offsets)[1]
					time.Sleep(c.pause)
				}
				if offsets[0] != fetches || offsets[1] < c.want {
					t.Errorf("the consumer is at %d in the local partition and at %d in the remote one, want %d and %d", offsets[0], offsets[1], fetches, c.want)
				}
				if downloaded := n.bucket.Counts().Downloaded - before; downloaded > delivered*3/2 {
					t.Errorf("%d bytes were downloaded to deliver %d", downloaded, delivered)
				}
			})
		})
	}
}

func TestASlowShareConsumerAdvancesEverywhereAndDownloadsLittle(t *testing.T) {
	const tieredTopics, batches, batchBytes = 20, 4, 500_000
	const settings = " klamm.remote.audit.bytes.per.second=0 share.coordinator.state.topic.num.partitions=1" +
		" share.coordinator.state.topic.replication.factor=1 share.coordinator.state.topic.min.isr=1"
	withBroker(t, bucketSettings+settings, func(t *testing.T, n *node) {
		req := &kmsg.ShareFetchRequest{GroupID: new("g"), MemberID: new("m"), MaxWaitMillis: 500, MinBytes: 1, MaxBytes: 50 << 20, MaxRecords: 1, BatchSize: 1}
		join := &kmsg.ShareGroupHeartbeatRequest{GroupID: "g", MemberID: "m"}
		add := func(topic, records string, configs ...string) {
			join.SubscribedTopicNames = append(join.SubscribedTopicNames, topic)
			n.create(topicRequest(topic, configs...))
			n.produce(topic, records)
			req.Topics = append(req.Topics, kmsg.ShareFetchRequestTopic{TopicID: n.topicID(topic), Partitions: []kmsg.ShareFetchRequestTopicPartition{{}}})
		}
		add("local", strings.Repeat("k=v ", 50))
		for i := range tieredTopics {
			add(fmt.Sprint("remote", i), strings.Repeat("k="+strings.Repeat("v", batchBytes)+" ", batches), "remote.storage.enable=true", "local.retention.ms=1")
		}
		n.await("the records are only in the bucket", func() bool {
			time.Sleep(10 * time.Second)
			all := n.remoteReport().Partitions
			return len(all) == tieredTopics && !slices.ContainsFunc(all, func(p remotereport.Partition) bool { return p.LocalStartOffset < batches })
		})
		n.alter(kmsg.IncrementalAlterConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "g",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}},
		})
		ask[*kmsg.FindCoordinatorResponse](n, &kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{"g"}})
		n.await("the group has state for all partitions", func() bool {
			time.Sleep(time.Second)
			assigned := ask[*kmsg.ShareGroupHeartbeatResponse](n, join).Assignment
			return assigned != nil && len(assigned.TopicPartitions) == len(req.Topics)
		})
		n.bucket.SetFaults(memstore.Faults{Latency: 100 * time.Millisecond})
		conn, err := client.Dial(t.Context(), brokerAddress, client.Config{Dial: n.dial})
		n.must(err)
		defer conn.Close()

		before, delivered, advanced := n.bucket.Counts().Downloaded, 0, make(map[[16]byte]bool)
		for ; len(advanced) <= tieredTopics && req.ShareSessionEpoch < 3*tieredTopics; req.ShareSessionEpoch++ {
			resp, err := conn.Request(t.Context(), req)
			n.must(err)
			for _, topic := range resp.(*kmsg.ShareFetchResponse).Topics {
				if size := len(topic.Partitions[0].Records); size > 0 {
					advanced[topic.TopicID], delivered = true, delivered+size
				}
			}
			req.Topics = nil
			time.Sleep(35 * time.Second)
		}
		if len(advanced) <= tieredTopics {
			t.Errorf("%d of %d partitions have delivered records", len(advanced), tieredTopics+1)
		}
		if downloaded := n.bucket.Counts().Downloaded - before; downloaded > 3*int64(delivered) {
			t.Errorf("%d bytes were downloaded to deliver %d", downloaded, delivered)
		}
	})
}
