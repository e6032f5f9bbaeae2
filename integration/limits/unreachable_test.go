//go:build integration

package limits

import (
	"encoding/json"
	"strings"
	"testing"

	klammadmin "github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/integration/internal/check"
)

// The brokers send heartbeats, but nothing listens at the address that they advertise.
func TestHealthAndTopicListWorkWhileMostBrokersAreUnreachable(t *testing.T) {
	t.Parallel()
	const unreachable = 30
	q := startQuorum(t, 1)
	broker := q.newBroker()
	for i := range int32(unreachable) {
		q.register(firstFake + i)
	}
	q.create(topicOn(smallTopic, firstFake))
	broker.Restart()

	var health klammadmin.Health
	check.NoError(t, json.Unmarshal([]byte(q.command("health", 1, "cluster", "health", "--json", "-b", broker.Address)), &health))
	if len(health.Unreachable) != unreachable || health.Stale || health.Quorum == nil || health.Partitions != 1 {
		t.Errorf("health is %+v, want a quorum, one partition and %d unreachable brokers", health, unreachable)
	}
	if out := q.command("topic list", 0, "topic", "list", "-b", broker.Address); !strings.Contains(out, smallTopic) {
		t.Errorf("topic list lacks the topic:\n%s", out)
	}
}
