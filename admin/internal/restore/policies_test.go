package restore_test

import (
	"testing"

	"github.com/klamm/klamm/admin/internal/restore"
	"github.com/klamm/klamm/metadata"
)

func TestAPlanNamesEveryTopicThatBreaksAPolicy(t *testing.T) {
	run(t, func(t *testing.T, s *source, c *target) {
		s.createTopic("archive", 1, "retention.ms=-1")
		s.createTopic("fine", 1)
		s.point()
		c.configure(metadata.ResourceBroker, "", "klamm.policy.max.partitions=1", "klamm.policy.config.limits=retention.ms=..30d")
		for _, text := range []string{"Topic 'archive' would have retention.ms=-1", "Topic 'orders' may have at most 1 partitions", "2 topic(s) break the topic policies"} {
			c.wantRefusal(restore.Options{}, text)
		}
		c.mustRestore(restore.Options{SkipTopics: []string{"orders"}, Configs: map[string]string{"retention.ms": "86400000"}})
	})
}

// CreateTopics takes only the first 10,000 partitions, so its validation does not see the others.
func TestAPlanJudgesAllPartitionsOfAWideTopic(t *testing.T) {
	run(t, func(t *testing.T, s *source, c *target) {
		s.createTopic("wide", 10_001)
		s.point()
		c.configure(metadata.ResourceBroker, "", "klamm.policy.max.partitions=10000")
		c.wantRefusal(restore.Options{}, "Topic 'wide' may have at most 10000 partitions, but would have 10001")
	})
}
