package backup_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/buckettest"
	"github.com/klamm/klamm/broker/internal/datatest"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// denyAll is a client without any permission.
type denyAll struct{}

func (denyAll) Authorize(kmsg.ACLOperation, kmsg.ACLResourceType, string) bool { return false }
func (denyAll) Allows(kmsg.ACLOperation, kmsg.ACLResourceType, string) bool    { return false }

// sendStep sends the JSON of a step to a broker, and returns that of its response.
func sendStep(t *testing.T, b *buckettest.Broker, permissions server.Permissions, step string) string {
	req := kmsg.NewPtrListOffsetsRequest()
	wire.Backup.Set(&req.UnknownTags, []byte(step))
	answer := datatest.Complete(t.Context(), b.Backup.Serve(server.API{}).Handle(t.Context(), &server.Request{Body: req, Permissions: permissions}))
	return string(wire.Backup.Value(&answer.Response.(*kmsg.ListOffsetsResponse).UnknownTags))
}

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
			{"prepare", 1, 5, denyAll{}, "needs ClusterAction"},
			{"prepare", 3, 5, nil, "it expects broker 1"},
			{"prepare", 1, 5, nil, `{"nowMs":`},
			{"records", 1, 5, nil, "cannot follow"},
			{"hold", 1, 4, nil, "the round has ended"},
			{"hold", 1, 5, nil, "{}"},
			{"hold", 1, 5, nil, "cannot follow"},
			{"prepare", 1, 6, nil, `{"nowMs":`},
			{"offsets", 1, 5, nil, "the round has ended"},
		} {
			got := sendStep(t, b, s.permissions, fmt.Sprintf(`{"step":%q,"coordinator":%d,"timeMs":%d}`, s.step, s.coordinator, s.timeMs))
			if !strings.Contains(got, s.want) {
				t.Errorf("%+v: got %s", s, got)
			}
		}
	})
}

// stepAfter returns the request for a step of the round that follows a point.
func stepAfter(previous point.ID, step string) string {
	id, _ := json.Marshal(previous) // numbers always marshal
	return fmt.Sprintf(`{"step":%q,"coordinator":1,"timeMs":%d,"point":%s}`, step, previous.TimeMs+1, id)
}

// runSteps sends steps of a round that follows a point, as broker 1 would, and returns the last response.
func runSteps(t *testing.T, b *buckettest.Broker, previous point.ID, steps ...string) (last string) {
	t.Helper()
	for _, step := range steps {
		last = sendStep(t, b, nil, stepAfter(previous, step))
		if strings.Contains(last, `"error"`) {
			t.Fatalf("the step %s has failed: %s", step, last)
		}
	}
	return last
}

func TestCommittedOffsetsAreReadBeforeTheRecords(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b := c.Start(1)
		records, offsets := c.CreateTopic("t", "", b), c.CreateTopic(protocol.OffsetsTopic, "", b)
		c.Configure(buckettest.BackupOn)
		previous := c.NextPoint().ID

		runSteps(t, b, previous, "prepare", "hold", "offsets")
		records.Write("a")
		offsets.Write("consumed=a")
		got := runSteps(t, b, previous, "records", "release", "write")
		if !strings.Contains(got, records.ID.String()) || strings.Contains(got, offsets.ID.String()) {
			t.Errorf("got %s, want the new record, and not the offset that was committed after the step", got)
		}
	})
}

func TestTheCleanerDoesNotApplyATransactionThatCommitsDuringARound(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b := c.Start(1)
		topic := c.CreateTopic("t", compacted, b)
		topic.Write("k=1")
		producer := topic.Producer(7)
		producer.Write("k=2")
		c.Configure(buckettest.BackupOn)
		previous := c.NextPoint().ID

		runSteps(t, b, previous, "prepare", "hold", "offsets", "records", "release")
		producer.Commit()
		during := b.Backup.CleanerLimit(topic.ID, 0)
		runSteps(t, b, previous, "write")
		if after := b.Backup.CleanerLimit(topic.ID, 0); during != 1 || after != 2 {
			t.Errorf("the cleaner's limit is %d during the round and %d after it, want 1 and 2", during, after)
		}
	})
}

func TestRoundUsesTheSegmentsThatTieringOffloadsAfterItsStart(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b := c.Start(1)
		topic := c.CreateTopic("t", buckettest.Tiered, b)
		c.Configure(buckettest.BackupOn)
		previous := c.NextPoint().ID

		runSteps(t, b, previous, "prepare")
		topic.Write("a b c")
		topic.AwaitOffloaded(2, b)
		got := runSteps(t, b, previous, "hold", "offsets", "records", "release", "write")
		if strings.Contains(got, "have left the broker") || !strings.Contains(got, `"manifest"`) {
			t.Errorf("got %s, want a partition that begins with the new manifest", got)
		}
	})
}

// A restore takes the outcome of a transaction from the segments that it borrows, and not from the point.
func TestRoundRefusesOffloadedSegmentsWithATransactionThatWasOpenAtItsCut(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b := c.Start(1)
		topic := c.CreateTopic("t", buckettest.Tiered, b)
		c.Configure(buckettest.BackupOn)
		previous := c.NextPoint().ID
		producer := topic.Producer(7)

		runSteps(t, b, previous, "prepare")
		producer.Write("a b c")
		runSteps(t, b, previous, "hold", "offsets", "records", "release")
		producer.Commit()
		topic.AwaitOffloaded(3, b)
		if got := sendStep(t, b, nil, stepAfter(previous, "write")); !strings.Contains(got, "have left the broker") {
			t.Errorf("got %s, want a partition that keeps the point from being atomic", got)
		}
	})
}
