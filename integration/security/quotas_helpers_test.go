//go:build integration

package security

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/protocol/client"
)

// quotaCluster is a cluster in which clients log in with PLAIN.
type quotaCluster struct {
	*harness.World
	security *harness.Security
}

func startQuotaCluster(t *testing.T, nodes int, settings ...string) *quotaCluster {
	s := harness.NewSecurity(t, "SASL_PLAINTEXT", "PLAIN")
	c := s.StartCluster(nodes, append(settings, harness.WithMetrics)...)
	return &quotaCluster{harness.NewWorld(t, c, append(s.Options("admin"), kgo.ProducerBatchCompression(kgo.NoCompression()))...), s}
}

// set changes quotas in the notation of harness.Quota, and waits until the nodes have them.
func (w *quotaCluster) set(entity string, ops ...string) {
	w.T.Helper()
	req := &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{harness.Quota(entity, ops...)}}
	if code := harness.Ask[*kmsg.AlterClientQuotasResponse](w.World, req).Entries[0].ErrorCode; code != 0 {
		w.T.Fatalf("set %v for %s: error %d", ops, entity, code)
	}
	w.settle()
}

// settle waits until every broker has applied what is committed now.
func (w *quotaCluster) settle() {
	w.T.Helper()
	quorum := harness.Ask[*kmsg.DescribeQuorumResponse](w.World, harness.QuorumRequest("__cluster_metadata", 0))
	committed := float64(quorum.Topics[0].Partitions[0].HighWatermark - 1)
	for _, n := range w.Nodes {
		w.Await("the metadata is applied", func() bool {
			series, _ := n.Metrics()
			return series["kafka_server_broker_metadata_metrics_last_applied_record_offset"] >= committed
		})
	}
}

// quotaConn is a connection that ignores throttle_time_ms.
type quotaConn struct {
	*client.Conn
	w *quotaCluster
}

func (w *quotaCluster) dialAt(address, user, clientID string) (*quotaConn, error) {
	c, err := client.Dial(w.Within(), address, client.Config{ClientID: clientID, SASL: w.security.Login(user, harness.Password(user))})
	if err != nil {
		return nil, err
	}
	w.T.Cleanup(func() { c.Close() })
	return &quotaConn{c, w}, nil
}

func (w *quotaCluster) dial(user, clientID string) *quotaConn {
	w.T.Helper()
	c, err := w.dialAt(w.Nodes[0].Address, user, clientID)
	check.NoError(w.T, err)
	return c
}

// askThrottled sends a request in the version that it has.
func askThrottled[R kmsg.ThrottleResponse](c *quotaConn, req kmsg.Request) (R, time.Duration) {
	c.w.T.Helper()
	resp, err := c.RequestVersion(c.w.Within(), req)
	if err != nil {
		c.w.T.Fatalf("%s: %v", kmsg.NameForKey(req.Key()), err)
	}
	ms, _ := resp.(R).Throttle()
	return resp.(R), time.Duration(ms) * time.Millisecond
}

// produce writes one record to partition 0, and returns the throttle time.
func (c *quotaConn) produce(version int16, topic string, bytes int) time.Duration {
	c.w.T.Helper()
	req := requests.Produce(topic, requests.NoID, 0, requests.Batch(batch.Options{}, batch.Record{Timestamp: time.Now().UnixMilli(), Value: make([]byte, bytes)}))
	req.Version, req.TimeoutMillis = version, 60_000
	resp, throttle := askThrottled[*kmsg.ProduceResponse](c, req)
	if code := resp.Topics[0].Partitions[0].ErrorCode; code != 0 {
		c.w.T.Fatalf("produce: error %d", code)
	}
	return throttle
}

// fetchRequest reads the start of the given partitions.
func fetchRequest(topic string, partitions ...int32) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.ReplicaID, req.SessionEpoch = 12, -1, -1
	for _, id := range partitions {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.PartitionMaxBytes = id, 1<<20
		req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}})
	}
	return req
}

func recordBytes(resp *kmsg.FetchResponse) (n int) {
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			n += len(p.RecordBatches)
		}
	}
	return n
}
