//go:build integration

package limits

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/protocol/batch"
)

// Topics with three replicas are created in turn, and each gets a record with acks=all. Its
// followers, which are waiting in fetches for other topics, must fetch it.
func TestFirstWrite(t *testing.T) {
	t.Parallel()
	const topics = 40
	w := startThree(t)
	w.awaitAll(0, 1, 2, 3)
	w.created(harness.AskAt[*kmsg.CreateTopicsResponse](w.World, 1, creation(3, 0, *partitions)))
	w.awaitAll(*partitions, 1, 2, 3)
	record := requests.Batch(batch.Options{}, batch.Record{Value: []byte("v")})
	var times []time.Duration
	for i := range topics {
		name := fmt.Sprint("first-", i)
		w.created(harness.AskAt[*kmsg.CreateTopicsResponse](w.World, 1, oneTopic(name, 3)))
		var of kmsg.MetadataResponseTopic
		w.Await("the topic", func() bool {
			of = harness.AskAt[*kmsg.MetadataResponse](w.World, 1, harness.MetadataRequest(name)).Topics[0]
			return of.ErrorCode == 0 && len(of.Partitions) == 1
		})
		req := requests.Produce(name, of.TopicID, 0, record)
		began := time.Now()
		w.Await("an acknowledgement", func() bool {
			resp := harness.AskAt[*kmsg.ProduceResponse](w.World, of.Partitions[0].Leader, req)
			return resp.Topics[0].Partitions[0].ErrorCode == 0
		})
		times = append(times, time.Since(began))
		time.Sleep(time.Duration(i*37%200) * time.Millisecond) // at another point of the fetches each time
	}
	slices.Sort(times)
	t.Logf("first acks=all write of a topic: median %v, 90 %% %v, max %v of %d", times[topics/2], times[topics*9/10], times[topics-1], topics)
}
