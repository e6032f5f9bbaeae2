package tier_test

import (
	"testing"
	"time"

	"github.com/klamm/klamm/broker/internal/buckettest"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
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
