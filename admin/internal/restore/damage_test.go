package restore_test

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/admin/internal/restore"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

func namesOf(p *restore.Plan) (names []string) {
	for _, t := range p.Topics {
		names = append(names, t.Name)
	}
	slices.Sort(names)
	return names
}

func wantGaps(t *testing.T, p *restore.Plan, want ...string) {
	t.Helper()
	var got []string
	for _, g := range p.Missing {
		got = append(got, fmt.Sprintf("%s-%d %d-%d", g.Topic, g.Partition, g.FirstOffset, g.LastOffset))
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("got the gaps %q, want %q", got, want)
	}
}

func TestARestoreLeavesOutADamagedTopicAndKeepsTheRest(t *testing.T) {
	run(t, func(t *testing.T, s *source, c *target) {
		s.createTopic("damaged", 1)
		s.configure(metadata.ResourceGroup, "readers", "consumer.session.timeout.ms=50000")
		s.commit("readers", "damaged", 1)
		s.commit("readers", "orders", 3)
		must(t, s.backup.Store.Delete(t.Context(), s.produce("damaged", 2)))
		s.point()
		c.wantRefusal(restore.Options{}, "--accept-missing restores all that is intact and lists the missing offsets, and --skip-topic damaged leaves")
		c.wantRefusal(restore.Options{SkipTopics: []string{"damaged", "orders"}}, "nothing would be restored")

		p := c.mustRestore(restore.Options{SkipTopics: []string{"damaged", "misspelt"}})
		wantLine(t, p.NotRestored, "the topics damaged")
		wantLine(t, p.Warnings, `"misspelt" has no effect`)
		_, configured := c.image.Config(metadata.Resource{Type: metadata.ResourceGroup, Name: "readers"}, "consumer.session.timeout.ms")
		if !slices.Equal(namesOf(p), []string{"orders"}) || !configured || !slices.Equal(c.positions, []string{"readers orders-0 3 while loading"}) {
			t.Errorf("got the topics %q, the positions %q, and the group's config: %t", namesOf(p), c.positions, configured)
		}
	})
}

func TestARestoreListsTheMissingOffsetsThatItAccepts(t *testing.T) {
	run(t, func(t *testing.T, s *source, c *target) {
		s.createTopic("whole", 1)
		s.produce("whole", 1)
		missing, later := s.produce("orders", 2), s.produce("orders", 1)
		s.produce("orders", 1)
		damaged := s.produce("orders", 3)
		s.commit("readers", "orders", 6)
		s.commit("readers", "orders", 9)
		s.point()
		must(t, s.backup.Store.Delete(t.Context(), missing))
		must(t, s.backup.Store.Put(t.Context(), damaged, objectstore.Bytes(make([]byte, 1000))))
		must(t, s.backup.Store.Delete(t.Context(), s.backup.DataKey(s.partitions[protocol.OffsetsTopic].Extents[1].Object)))

		p, err := c.plan(restore.Options{AcceptMissing: true})
		must(t, err)
		wantGaps(t, p, "__consumer_offsets-0 1-1", "orders-0 5-6", "orders-0 9-11")
		wantLine(t, p.Warnings, "a group may get an earlier position")
		must(t, s.backup.Store.Delete(t.Context(), later))
		must(t, p.Run(t.Context(), func(restore.Progress) {}))
		wantGaps(t, p, "__consumer_offsets-0 1-1", "orders-0 5-7", "orders-0 9-11")
		if !slices.Equal(c.positions, []string{"readers orders-0 6 while loading"}) {
			t.Errorf("got the positions %q, want the last intact one", c.positions)
		}
		for topic, want := range map[string]bool{"orders": true, "whole": false} {
			if name := c.image.Origin(topic).Point; strings.Contains(name, "+gaps") != want {
				t.Errorf("%s has the origin %s, but only a damaged topic may have gaps", topic, name)
			}
		}
		again := c.mustRestore(restore.Options{})
		if !again.Finished {
			t.Error("a second run does not recognize the finished restore")
		}
		wantLine(t, again.Warnings, "with missing offsets, which only that run has listed: orders (5)")
	})
}

func TestARestoreDoesNotSkipAPointThatIsTooLargeForTheCommand(t *testing.T) {
	defer remote.SetMetadataLimit(0)
	run(t, func(t *testing.T, s *source, c *target) {
		s.produce("orders", 1)
		small := s.point()
		s.createTopic("wide", 2000)
		s.point()
		remote.SetMetadataLimit(32 << 10)
		c.wantRefusal(restore.Options{}, "give the process more memory")
		_, err := c.plan(restore.Options{At: small.Time()})
		must(t, err)
	})
}

func TestARestoreDoesNotListWhatWasLostAfterItsLoad(t *testing.T) {
	run(t, func(t *testing.T, s *source, c *target) {
		s.createTopic("events", 1)
		missing, later := s.produce("events", 2), s.produce("events", 3)
		s.point()
		must(t, s.backup.Store.Delete(t.Context(), missing))
		p, err := c.plan(restore.Options{AcceptMissing: true})
		must(t, err)
		c.load.ListsGaps, c.load.Gaps = true, slices.Clone(p.Missing)
		must(t, s.backup.Store.Delete(t.Context(), later))
		must(t, p.Run(t.Context(), func(restore.Progress) {}))
		wantGaps(t, p, "events-0 0-1")
	})
}

func TestARestoreDoesNotForgetAGapWhoseObjectHasComeBack(t *testing.T) {
	run(t, func(t *testing.T, s *source, c *target) {
		key := s.produce("orders", 2)
		s.point()
		body, err := s.backup.Store.Get(t.Context(), key, 0, s.partitions["orders"].Extents[1].Bytes)
		must(t, err)
		data, err := io.ReadAll(body)
		must(t, errors.Join(err, body.Close(), s.backup.Store.Delete(t.Context(), key)))
		p, err := c.plan(restore.Options{AcceptMissing: true})
		must(t, err)

		const refusal = "began to load: orders; delete them"
		wantError(t, p.Run(t.Context(), func(restore.Progress) {
			must(t, s.backup.Store.Put(t.Context(), key, objectstore.Bytes(data)))
		}), refusal)
		c.wantRefusal(restore.Options{}, refusal)
		c.wantRefusal(restore.Options{AcceptMissing: true}, refusal)
	})
}

func TestALoadThatMeetsDamageNamesTheWayOn(t *testing.T) {
	run(t, func(t *testing.T, s *source, c *target) {
		damaged := s.produce("orders", 1)
		s.point()
		must(t, s.backup.Store.Put(t.Context(), damaged, objectstore.Bytes(make([]byte, 1000))))
		c.load.Loaded, c.load.Error = false, "the object is damaged"
		_, err := c.restore(restore.Options{})
		wantError(t, err, "add --accept-missing or --skip-topic")
		c.wantRefusal(restore.Options{AcceptMissing: true}, "cannot be loaded whole: orders; delete them")
	})
}
