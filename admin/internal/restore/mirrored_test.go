package restore_test

import (
	"testing"

	"github.com/klamm/klamm/admin/internal/restore"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/metadata"
)

func TestAMirroredTopicIsRestoredAsAnOrdinaryOne(t *testing.T) {
	run(t, func(t *testing.T, s *source, c *target) {
		state := mirrorstate.Encode(mirrorstate.Topic{Mirror: "old", State: mirrorstate.Mirroring})
		s.configure(metadata.ResourceTopic, "orders", mirrorstate.TopicKey+"="+string(state), mirrorstate.Stopped.Key(0)+"=differs")
		s.point()
		c.mustRestore(restore.Options{})
		for key := range c.image.Configs(metadata.Resource{Type: metadata.ResourceTopic, Name: "orders"}) {
			if mirrorstate.IsTopicKey(key) {
				t.Errorf("the restored topic has %s", key)
			}
		}
	})
}
