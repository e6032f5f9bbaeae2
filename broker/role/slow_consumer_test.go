package role

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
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
