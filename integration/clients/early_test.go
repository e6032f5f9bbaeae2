//go:build integration

package clients

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
)

// A consumer that starts before its topic exists gets the records, whether its own
// Metadata request creates the topic or an administrator does.
func TestConsumerStartsBeforeItsTopic(t *testing.T) {
	t.Parallel()
	for _, c := range clients {
		t.Run(c.name, func(t *testing.T) {
			if c.name == "kcat" {
				t.Skip("kcat exits if its topic is missing, with Kafka too; confluent-kafka-python covers librdkafka")
			}
			t.Parallel()
			n := harness.Start(t, "group.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=1")
			var read atomic.Bool
			c.client.join(t, membership{address: n.Address, group: "g", topic: "late", early: true, took: func(record) { read.Store(true) }})
			w := n.World(kgo.MetadataMinAge(100 * time.Millisecond))
			w.Patience = patience
			// Most clients join at once. Some only wait for the topic, which does not show.
			started := time.Now()
			w.Await("the consumer to start", func() bool {
				stable := harness.Ask[*kmsg.ListGroupsResponse](w, &kmsg.ListGroupsRequest{StatesFilter: []string{"Stable"}})
				return len(stable.Groups) > 0 || time.Since(started) > 5*time.Second
			})
			w.CreateOn("late", []int32{1})
			franz{}.produce(t, n.Address, "late", "none", []record{{Key: "k", Value: new("v"), Header: "h"}})
			w.Await("the consumer to read the record", read.Load)
		})
	}
}
