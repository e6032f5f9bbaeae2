//go:build integration

package replication

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/protocol"
)

// Once the creation of a topic is acknowledged, every broker knows the topic by name and by ID,
// also while a node restarts.
func TestCreatedIsKnownEverywhere(t *testing.T) {
	t.Parallel()
	w := startWithMinISR(t)
	checkCreated(w, 100, 1, 2, 3)
	w.Node(3).Stop()
	checkCreated(w, 30, 1, 2)
	w.Node(3).Restart()
	checkCreated(w, 30, 1, 2, 3)
}

// checkCreated creates topics at the given brokers in turn, and looks each one up at all of them.
func checkCreated(w *harness.World, count int, at ...int32) {
	w.T.Helper()
	for i := range count {
		name := fmt.Sprint("new-", count, "-", len(at), "-", i)
		w.CreateAt(at[i%len(at)], name, 1)
		id := describeAt(w, at[i%len(at)], harness.MetadataRequest(name)).TopicID
		byID := kmsg.NewPtrMetadataRequest()
		byID.Topics = append(byID.Topics, kmsg.MetadataRequestTopic{TopicID: id})
		for _, other := range at {
			asked := harness.MetadataRequest(name)
			if i%2 == 1 {
				asked = byID
			}
			if code := protocol.Error(describeAt(w, other, asked).ErrorCode); code != protocol.None {
				w.T.Errorf("%s, created at %d, is at broker %d: %v", name, at[i%len(at)], other, code)
			}
		}
	}
}

// describeAt asks a broker for one topic.
func describeAt(w *harness.World, at int32, req *kmsg.MetadataRequest) kmsg.MetadataResponseTopic {
	w.T.Helper()
	return harness.AskAt[*kmsg.MetadataResponse](w, at, req).Topics[0]
}
