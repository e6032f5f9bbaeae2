package restore_test

import (
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin/internal/restore"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/storetest"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

func TestAPlanDescribesTheTopicsAndChangesNothing(t *testing.T) {
	run(t, func(t *testing.T, s *source, c *target) {
		s.configure(metadata.ResourceTopic, "orders", "leader.replication.throttled.replicas=0:3", "retention.ms=-1")
		s.commit("readers", "orders", 3)
		id, before := s.point(), c.image.Offset()
		p, err := c.plan(restore.Options{Configs: map[string]string{"retention.ms": "99999999"}})
		must(t, err)
		if p.PointMs != id.TimeMs || p.ClusterID != "lost" || !p.Atomic || p.Continues || len(p.Topics) != 1 || len(p.Groups) != 1 {
			t.Fatalf("got %+v, want the point %v with one topic and one group", p, id)
		}
		configs := map[string]string{"segment.ms": "7200000", "retention.ms": "99999999"}
		if got := p.Topics[0]; got.Name != "orders" || got.Partitions != 2 || got.Replicas != 2 || got.Offsets != 5 || !maps.Equal(got.Configs, configs) {
			t.Errorf("got %+v, want two partitions with two replicas, five offsets and %v", got, configs)
		}
		wantLine(t, p.Warnings, "fewer replicas than they had: orders")
		if c.image.Offset() != before || len(c.positions) > 0 {
			t.Error("planning has changed the cluster")
		}
	})
}

func TestAPlanChoosesTheNewestPointThatFits(t *testing.T) {
	run(t, func(t *testing.T, s *source, c *target) {
		oldest, whole := s.point(), s.point()
		partial := s.point(point.Flaw{Reason: "a leader was away"})
		lost := s.produce("orders", 1)
		s.point()
		must(t, s.backup.Store.Delete(t.Context(), lost))
		for _, test := range []struct {
			options restore.Options
			want    point.ID
			skipped int
		}{
			{restore.Options{}, whole, 2},
			{restore.Options{AllowNonAtomic: true}, partial, 1},
			{restore.Options{At: whole.Time()}, whole, 0},
			{restore.Options{At: whole.Time().Add(-time.Millisecond)}, oldest, 0},
		} {
			p, err := c.plan(test.options)
			must(t, err)
			if p.PointMs != test.want.TimeMs || p.Atomic != test.want.Atomic || len(p.Skipped) != test.skipped {
				t.Errorf("%+v: got the point of %d after skipping %q, want that of %d", test.options, p.PointMs, p.Skipped, test.want.TimeMs)
			}
			if !p.Atomic {
				wantLine(t, p.Warnings, "a leader was away")
			}
		}
	})
}

func TestAPlanRefusesWhatCannotBeRestored(t *testing.T) {
	run(t, func(t *testing.T, s *source, c *target) {
		c.wantRefusal(restore.Options{}, "the bucket has no recovery point")
		id := s.point()
		c.wantRefusal(restore.Options{Topic: protocol.OffsetsTopic}, "the internal topic __consumer_offsets cannot be restored")
		c.wantRefusal(restore.Options{Topic: "other"}, `has a topic "other"`)
		c.wantRefusal(restore.Options{Store: "other"}, `no recovery point of store "other"`)
		c.wantRefusal(restore.Options{At: id.Time().Add(-time.Second)}, "no recovery point at or before")
		c.wantRefusal(restore.Options{Configs: map[string]string{"retention.ms": "soon"}}, `create topic "orders"`)

		c.intercept = func(req kmsg.Request) kmsg.Response {
			if create, ok := req.(*kmsg.CreateTopicsRequest); ok {
				create.Topics[0].UnknownTags = kmsg.Tags{} // Kafka ignores the origin
			}
			return nil
		}
		c.wantRefusal(restore.Options{}, "the active controller is Kafka or a release of klamm that has no backup")
		c.intercept = nil

		c.createTopic("orders", 1)
		c.wantRefusal(restore.Options{}, "a restore never overwrites a topic, and these exist: orders")
		c.wantRefusal(restore.Options{Topic: "orders"}, "a restore never overwrites a topic")
	})
}

func TestADeletedTopicIsFoundInAnEarlierPoint(t *testing.T) {
	run(t, func(t *testing.T, s *source, c *target) {
		last := s.point()
		orders, _ := s.image.Topic("orders")
		s.apply(&record.RemoveTopic{TopicID: orders.ID})
		s.point()
		c.mustRestore(restore.Options{Topic: "orders"})
		if origin := c.image.Origin("orders"); origin.Point != last.String() || origin.Topic != orders.ID {
			t.Errorf("the topic has the origin %v, want the point %v", origin, last)
		}
	})
}

func TestAPlanWarnsOfRetentionThatWouldDeleteRestoredRecords(t *testing.T) {
	run(t, func(t *testing.T, s *source, c *target) {
		s.point()
		time.Sleep(8 * 24 * time.Hour)
		for want, configs := range map[string]map[string]string{
			"this cluster's default retention.ms=604800000 can delete": nil,
			"orders: retention.bytes=10 can delete":                    {"retention.ms": "-1", "retention.bytes": "10"},
			"":                                                         {"retention.ms": "999999999", "retention.bytes": "1000"},
		} {
			p, err := c.plan(restore.Options{Configs: configs})
			must(t, err)
			// The first warning is about the number of replicas.
			if risks := p.Warnings[1:]; want != "" {
				wantLine(t, risks, want)
			} else if len(risks) > 0 {
				t.Errorf("got the warnings %q for %v", risks, configs)
			}
		}
	})
}

func TestADamagedSampleEndsThePlan(t *testing.T) {
	run(t, func(t *testing.T, s *source, c *target) {
		s.createTopic("prices", 1)
		key := s.produce("prices", 1)
		s.point()
		data, err := storetest.Read(t.Context(), s.backup.Store, key, 0, objectstore.ToEnd)
		must(t, err)
		must(t, s.backup.Store.Put(t.Context(), key, objectstore.Bytes(make([]byte, len(data)))))
		if _, err := c.plan(restore.Options{}); err == nil || !strings.Contains(err.Error(), "--accept-missing") {
			t.Errorf("the plan ends with %v, want an error that names the way on", err)
		}
	})
}
