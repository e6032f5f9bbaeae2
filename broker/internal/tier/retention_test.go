package tier_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/klamm/klamm/broker/internal/buckettest"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

func TestRetentionDoesNotNeedTheBucket(t *testing.T) {
	refusals := map[string]func(*memstore.Store){
		"puts": func(s *memstore.Store) { failRequests(s, memstore.Put, "") },
		"gets": func(s *memstore.Store) { failRequests(s, memstore.Get, ".json") },
		"all":  func(s *memstore.Store) { s.SetFaults(down) },
	}
	for refused, refuse := range refusals {
		for _, event := range []string{"nothing", "restart", "election"} {
			t.Run(refused+"/"+event, func(t *testing.T) {
				buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
					first, second := c.Start(1), c.Start(2)
					topic := c.CreateTopic("t", tiered+" retention.ms=30000", first, second)
					for _, value := range []string{"a", "b", "c", "d"} {
						topic.Write(value)
						c.Pass(2 * time.Second)
					}
					topic.AwaitOffloaded(3, first, second)
					refuse(c.Bucket)
					switch event {
					case "restart":
						first.Stop()
						topic.Elect(first, second)
						first.Start()
					case "election":
						topic.Elect(second, first)
					}
					c.Pass(rounds)
					if start := topic.Leader().LogStartOffset(); start != 0 {
						t.Errorf("the records below offset %d have expired early", start)
					}
					c.Pass(30 * time.Second)
					if start := topic.Leader().LogStartOffset(); start < 3 {
						t.Errorf("the log starts at offset %d, want all remote records expired", start)
					}
				})
			})
		}
	}
}

// Here the records are younger than their files, as after a wrong clock or a copy that resets the times.
func TestRetentionWithoutTheBucketDoesNotTrustFileTimesAlone(t *testing.T) {
	for name, localRetentionMs := range map[string]int{"with a local record": 1000_000, "without one": 10_000} {
		t.Run(name, func(t *testing.T) {
			buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
				b := c.Start(1)
				topic := c.CreateTopic("t", fmt.Sprintf("%s retention.ms=1000000 local.retention.ms=%d", tiered, localRetentionMs), b)
				for range 2 {
					builder := batch.NewBuilder(batch.Options{})
					builder.Append(batch.Record{Timestamp: time.Now().Add(time.Minute).UnixMilli(), Value: []byte("a")})
					built, err := builder.Build()
					c.Must(err)
					_, err = topic.Leader().AppendAsLeader(built, false, storage.AppendOptions{})
					c.Must(err)
				}
				topic.AwaitOffloaded(1, b)
				c.Pass(20 * time.Second)
				b.Stop()
				c.Pass(1000 * time.Second)

				c.Bucket.SetFaults(down)
				topic.Elect(b)
				b.Start()
				c.Pass(rounds)
				if start := topic.Leader().LogStartOffset(); start != 0 {
					t.Errorf("the records below offset %d have expired early", start)
				}
			})
		})
	}
}

func TestRemoteSegmentWithAFutureTimestampIsReportedUntilItIsDeleted(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b := c.Start(1)
		topic := c.CreateTopic("t", tiered+" retention.ms=30000", b)
		future := time.Now().AddDate(10, 0, 0)
		builder := batch.NewBuilder(batch.Options{})
		builder.Append(batch.Record{Timestamp: future.UnixMilli(), Value: []byte("a")})
		built, err := builder.Build()
		c.Must(err)
		_, err = topic.Leader().AppendAsLeader(built, false, storage.AppendOptions{})
		c.Must(err)
		topic.Write("b")
		topic.AwaitOffloaded(1, b)
		if found := b.Tier.FutureTimestamps(); len(found) != 1 || !found[0].Time.Equal(future.Truncate(time.Millisecond)) || found[0].Below != 1 {
			t.Errorf("got %v", found)
		}
		_, err = topic.Leader().DeleteRecords(1)
		c.Must(err)
		if found := b.Tier.FutureTimestamps(); len(found) != 0 {
			t.Errorf("after the deletion, got %v", found)
		}
	})
}
