package restore_test

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin/internal/restore"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/internal/wire/remotereport"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

func (c *target) wantPositions(want ...string) {
	c.t.Helper()
	if got := slices.Sorted(slices.Values(c.positions)); !slices.Equal(got, want) {
		c.t.Errorf("the groups have got %q, want %q", got, want)
	}
}

func (c *target) wantState(topic string, want metadata.RestoreState) {
	c.t.Helper()
	if got := c.image.Origin(topic).State; got != want {
		c.t.Errorf("the restore of %s is in the state %q, want %q", topic, got, want)
	}
}

func TestATopicOpensAfterItsGroupsHaveTheirPositions(t *testing.T) {
	run(t, func(t *testing.T, s *source, c *target) {
		s.commit("readers", "orders", 2)
		s.commit("readers", "orders", 3)
		s.share("workers", "orders", 4)
		id := s.point()
		c.mustRestore(restore.Options{})

		c.wantState("orders", metadata.RestoreCopying)
		c.wantPositions("readers orders-0 3 while loading", "share:workers orders-0 4 while loading")
		orders, _ := c.image.Topic("orders")
		segmentMs, _ := c.image.Config(metadata.Resource{Type: metadata.ResourceTopic, Name: "orders"}, "segment.ms")
		if origin := c.image.Origin("orders"); origin.Store != s.backup.ID || origin.Point != id.String() || orders.NumPartitions() != 2 || segmentMs != "7200000" {
			t.Errorf("the topic has the origin %v, %d partitions and segment.ms=%s", origin, orders.NumPartitions(), segmentMs)
		}
		if _, exists := c.image.Topic(protocol.OffsetsTopic); exists {
			t.Error("an internal topic was restored")
		}
	})
}

func TestOneTopicComesBackUnderAnotherName(t *testing.T) {
	run(t, func(t *testing.T, s *source, c *target) {
		s.createTopic("payments", 1)
		s.commit("readers", "orders", 3)
		s.commit("readers", "payments", 0)
		s.point()
		c.createTopic("orders", 1)
		c.mustRestore(restore.Options{Topic: "orders", As: "copy"})
		c.wantState("copy", metadata.RestoreCopying)
		c.wantState("orders", "")
		c.wantState("payments", "")
		c.wantPositions("readers copy-0 3 while loading")
	})
}

func TestAnInterruptedRestoreContinuesWithItsPoint(t *testing.T) {
	run(t, func(t *testing.T, s *source, c *target) {
		s.commit("readers", "orders", 3)
		first := s.point()
		c.load = remotereport.Load{LogEndOffset: 2, Error: "the store is down"}
		p, err := c.plan(restore.Options{})
		must(t, err)
		var progress restore.Progress
		err = p.Run(t.Context(), func(now restore.Progress) { progress = now })
		wantError(t, err, "no partition has advanced for 10s: orders-0 on broker")
		wantError(t, err, "run the command again")
		if progress.Partitions != 2 || progress.LoadedPartitions != 0 || progress.Offsets != 5 || progress.LoadedOffsets != 2 || len(progress.Errors) != 2 {
			t.Errorf("the last progress is %+v, want two of five offsets, and two errors", progress)
		}
		c.wantState("orders", metadata.RestoreLoading)
		c.wantPositions()

		s.commit("readers", "orders", 5)
		s.point()
		c.load = remotereport.Load{Loaded: true}
		if p = c.mustRestore(restore.Options{}); !p.Continues || p.Finished || p.PointMs != first.TimeMs {
			t.Errorf("got %+v, want it to continue with the point %v", p, first)
		}
		wantLine(t, p.Warnings, "an earlier run has chosen this point")
		c.wantState("orders", metadata.RestoreCopying)
		c.wantPositions("readers orders-0 3 while loading")
	})
}

func TestTheReportOfAFormerLeaderDoesNotOpenATopic(t *testing.T) {
	run(t, func(t *testing.T, s *source, c *target) {
		s.point()
		p, err := c.plan(restore.Options{})
		must(t, err)
		c.intercept = func(req kmsg.Request) kmsg.Response {
			if _, ok := req.(*kmsg.MetadataRequest); !ok {
				return nil
			}
			resp := c.metadata().(*kmsg.MetadataResponse)
			resp.Topics[0].Partitions[0].LeaderEpoch = 1
			return resp
		}
		var loaded []int
		must(t, p.Run(t.Context(), func(now restore.Progress) {
			if loaded = append(loaded, now.LoadedPartitions); len(loaded) == 2 {
				c.intercept = nil
			}
		}))
		if want := []int{1, 1, 2}; !slices.Equal(loaded, want) {
			t.Errorf("the loaded partitions were %v, want %v", loaded, want)
		}
	})
}

func TestRepeatingAFinishedRestoreChangesNothing(t *testing.T) {
	run(t, func(t *testing.T, s *source, c *target) {
		s.commit("readers", "orders", 3)
		s.point()
		c.mustRestore(restore.Options{})
		later, before := s.point(), c.image.Offset()
		c.positions = nil
		if p := c.mustRestore(restore.Options{}); !p.Finished || c.image.Offset() != before {
			t.Errorf("got %+v and %d new metadata records, want a finished restore", p, c.image.Offset()-before)
		}
		c.wantPositions()
		c.wantRefusal(restore.Options{At: later.Time()}, "an earlier run has restored the point of")
	})
}

func TestGroupsThatWouldNotAcceptPositionsAreRefusedOrSkipped(t *testing.T) {
	run(t, func(t *testing.T, s *source, c *target) {
		s.commit("busy", "orders", 1)
		s.commit("idle", "orders", 2)
		s.point()
		c.groups = []kmsg.ListGroupsResponseGroup{{Group: "busy", GroupState: "Empty", GroupType: "share"}, {Group: "idle", GroupState: "Empty"}}
		c.wantRefusal(restore.Options{}, `another type than in the backup: "busy"`)
		c.groups[0] = kmsg.ListGroupsResponseGroup{Group: "busy", GroupState: "Stable"}
		c.wantRefusal(restore.Options{}, `these groups have active members: "busy"`)

		c.mustRestore(restore.Options{Topic: "orders", As: "bare", SkipGroups: true})
		c.wantPositions()
		p := c.mustRestore(restore.Options{SkipGroup: []string{"busy", "typo"}})
		c.wantPositions("idle orders-0 2 while loading")
		wantLine(t, p.NotRestored, "the positions of busy")
		wantLine(t, p.Warnings, `--skip-group "typo" has no effect`)
	})
}

func TestAPositionOfAPartialPointDoesNotPassTheRecords(t *testing.T) {
	run(t, func(t *testing.T, s *source, c *target) {
		s.commit("readers", "orders", 8)
		s.point(point.Flaw{Reason: "orders-0 is behind"})
		c.wantRefusal(restore.Options{}, "needs --allow-non-atomic")
		c.mustRestore(restore.Options{AllowNonAtomic: true})
		c.wantPositions("readers orders-0 5 while loading")
	})
}

func TestOnlyRetriableErrorsOfACoordinatorAreRetried(t *testing.T) {
	for code, want := range map[protocol.Error]string{protocol.ErrCoordinatorLoadInProgress: "", protocol.ErrUnknownMemberID: "a member has joined"} {
		run(t, func(t *testing.T, s *source, c *target) {
			s.commit("readers", "orders", 3)
			s.point()
			failures := 0
			c.intercept = func(req kmsg.Request) kmsg.Response {
				if _, ok := req.(*kmsg.OffsetCommitRequest); !ok || failures == 3 {
					return nil
				}
				failures++
				return &kmsg.OffsetCommitResponse{Topics: []kmsg.OffsetCommitResponseTopic{{Partitions: []kmsg.OffsetCommitResponseTopicPartition{{ErrorCode: int16(code)}}}}}
			}
			_, err := c.restore(restore.Options{})
			if want == "" {
				must(t, err)
				c.wantPositions("readers orders-0 3 while loading")
				return
			}
			wantError(t, err, want)
			c.wantState("orders", metadata.RestoreLoading)
		})
	}
}
