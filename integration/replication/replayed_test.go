//go:build integration

package replication

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
)

// Other tests rely on this promise of the harness, and would only become flaky without it.
func TestEveryBrokerKnowsATopicWhenCreateReturns(t *testing.T) {
	t.Parallel()
	w := harness.NewWorld(t, harness.StartSplit(t, make([]harness.Kind, 1), make([]harness.Kind, 3)))
	for i := range 20 {
		topic := fmt.Sprint("t", i)
		w.Create(topic, 10)
		for _, id := range w.Others(0) {
			if described := harness.AskAt[*kmsg.MetadataResponse](w, id, harness.MetadataRequest(topic)).Topics[0]; len(described.Partitions) != 10 {
				t.Fatalf("broker %d describes %s as %+v", id, topic, described)
			}
		}
	}
}
