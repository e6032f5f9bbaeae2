package backup_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/buckettest"
	"github.com/klamm/klamm/broker/internal/datatest"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol/server"
)

// denyAll is a client without any permission.
type denyAll struct{}

func (denyAll) Authorize(kmsg.ACLOperation, kmsg.ACLResourceType, string) bool { return false }
func (denyAll) Allows(kmsg.ACLOperation, kmsg.ACLResourceType, string) bool    { return false }

func TestABrokerRefusesStepsThatDoNotFit(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		c.Start(1)
		b := c.Start(2)
		c.CreateTopic("t", buckettest.Tiered, b)
		c.Await("the bucket", func() bool { _, err := b.Tier.Bucket(); return err == nil })
		for _, s := range []struct {
			step                string
			coordinator, timeMs int
			permissions         server.Permissions
			want                string
		}{
			{"hold", 1, 5, nil, "the round has ended"},
			{"prepare", 1, 5, denyAll{}, "lacks ClusterAction"},
			{"prepare", 3, 5, nil, "it expects broker 1"},
			{"prepare", 1, 5, nil, "{}"},
			{"records", 1, 5, nil, "cannot follow"},
			{"hold", 1, 4, nil, "the round has ended"},
			{"hold", 1, 5, nil, "{}"},
			{"hold", 1, 5, nil, "cannot follow"},
			{"prepare", 1, 6, nil, "{}"},
			{"offsets", 1, 5, nil, "the round has ended"},
		} {
			req := kmsg.NewPtrListOffsetsRequest()
			wire.Backup.Set(&req.UnknownTags, fmt.Appendf(nil, `{"step":%q,"coordinator":%d,"timeMs":%d}`, s.step, s.coordinator, s.timeMs))
			answer := datatest.Complete(t.Context(), b.Backup.Serve(server.API{}).Handle(t.Context(), &server.Request{Body: req, Permissions: s.permissions}))
			if got := string(wire.Backup.Value(&answer.Response.(*kmsg.ListOffsetsResponse).UnknownTags)); !strings.Contains(got, s.want) {
				t.Errorf("%+v: got %s", s, got)
			}
		}
	})
}
