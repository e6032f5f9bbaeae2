package restore_test

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/klamm/klamm/admin/internal/restore"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
)

func (s *source) deleteTopic(name string) {
	t, _ := s.image.Topic(name)
	s.apply(&record.RemoveTopic{TopicID: t.ID})
}

func TestSeveralTopicsComeFromOnePoint(t *testing.T) {
	run(t, func(t *testing.T, s *source, c *target) {
		s.createTopic("payments", 1)
		s.createTopic("other", 1)
		both := s.point()
		s.deleteTopic("orders")
		s.createTopic("new", 1)
		s.point()
		c.wantRefusal(restore.Options{Topics: []string{"orders", "new"}}, "has all of these topics")
		c.wantRefusal(restore.Options{Topics: []string{"orders", "none"}}, `has a topic "none"`)
		c.wantRefusal(restore.Options{Topics: []string{"orders", "payments"}, As: "copy"}, "needs exactly one topic")
		for _, finished := range []bool{false, true} {
			p := c.mustRestore(restore.Options{Topic: "payments", Topics: []string{"orders"}})
			if p.PointMs != both.TimeMs || !slices.Equal(namesOf(p), []string{"orders", "payments"}) || p.Finished != finished {
				t.Errorf("got %q from the point of %d, finished: %t; want two topics from that of %d", namesOf(p), p.PointMs, p.Finished, both.TimeMs)
			}
		}
		c.wantRefusal(restore.Options{Topics: []string{"payments", "new"}}, `which has no topic "new"`)
	})
}

func TestARestoreOfNothingIsRefused(t *testing.T) {
	run(t, func(_ *testing.T, s *source, c *target) {
		s.deleteTopic("orders")
		s.point()
		c.wantRefusal(restore.Options{}, "nothing would be restored")
	})
}

func TestATopicKeepsTheDefaultsOfItsSource(t *testing.T) {
	run(t, func(t *testing.T, s *source, c *target) {
		s.configure(metadata.ResourceBroker, "", "log.retention.ms=-1", "log.roll.ms=1000000", "log.retention.bytes=5000", "message.max.bytes=2000000")
		c.configure(metadata.ResourceBroker, "", "message.max.bytes=2000000", "compression.type=lz4")
		s.point()
		p := c.mustRestore(restore.Options{Configs: map[string]string{"retention.bytes": "9000"}})
		got := maps.Collect(c.image.Configs(metadata.Resource{Type: metadata.ResourceTopic, Name: "orders"}))
		delete(got, metadata.OriginConfig)
		if want := map[string]string{"retention.ms": "-1", "segment.ms": "7200000", "retention.bytes": "9000"}; !maps.Equal(got, want) {
			t.Errorf("the topic has the configs %v, want %v", got, want)
		}
		wantLine(t, p.Warnings, "orders: the source's default retention.ms=-1 becomes a topic config")
		wantLine(t, p.Warnings, "orders: this cluster's default compression.type=lz4 applies, but the source's was producer")
	})
}

func TestATopicKeepsAReadOnlyRetentionThatItsSourceMayHaveApplied(t *testing.T) {
	run(t, func(t *testing.T, s *source, c *target) {
		s.configure(metadata.ResourceBroker, "", "log.retention.hours=-1")
		s.point()
		if got := c.mustRestore(restore.Options{}).Topics[0].KeptDefaults["retention.ms"]; got != "-1" {
			t.Errorf("the topic keeps retention.ms=%q, want -1", got)
		}
	})
}

func TestATopicKeepsTheDefaultsOfItsSourcesFile(t *testing.T) {
	run(t, func(t *testing.T, s *source, c *target) {
		stored, err := s.backup.Read(t.Context(), s.point())
		must(t, err)
		stored.FileDefaults = map[string]string{"log.retention.hours": "1000"}
		must(t, s.backup.Write(t.Context(), stored))
		c.env.Static = config.FromMap(stored.FileDefaults) // a retention in the controller's file keeps nothing
		p := c.mustRestore(restore.Options{Node: &config.Config{Remote: s.bucket, Static: map[string]string{"log.retention.bytes": "1"}}})
		if got, want := p.Topics[0].KeptDefaults, map[string]string{"retention.ms": "3600000000", "retention.bytes": "-1"}; !maps.Equal(got, want) {
			t.Errorf("the topic keeps the defaults %v, want %v", got, want)
		}
	})
}

func TestThePlanLooksAtTheAgeOfEveryPartition(t *testing.T) {
	run(t, func(t *testing.T, s *source, c *target) {
		s.createTopic("wide", 6)
		s.produce("wide", 1)
		old := s.partitions["wide"]
		time.Sleep(8 * 24 * time.Hour)
		s.partitions["wide"] = point.Partition{}
		s.produce("wide", 1)
		stored, err := s.backup.Read(t.Context(), s.point())
		must(t, err)
		wide, _ := s.image.Topic("wide")
		recent := s.partitions["wide"]
		stored.Topic(wide.ID.String()).Partitions = []point.Partition{recent, recent, recent, recent, recent, old}
		stored.KeepFromMs = stored.ID.TimeMs - time.Hour.Milliseconds()
		must(t, s.backup.Write(t.Context(), stored))

		p, err := c.plan(restore.Options{Topic: "wide"})
		must(t, err)
		wantLine(t, p.Warnings, "wide: this cluster's default retention.ms=604800000 can delete")
		if want := stored.ID.TimeMs + time.Hour.Milliseconds(); p.SafeUntilMs != want {
			t.Errorf("the point is safe until %d, want %d", p.SafeUntilMs, want)
		}
	})
}
