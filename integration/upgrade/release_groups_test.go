//go:build integration

package upgrade

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/protocol"
)

// The last release serves only the classic protocol. While it coordinates a consumer
// group, it must return the group's offsets and accept classic members. This build must
// then load what both have written.
func TestReleaseConsumerGroupsVisitTheLastRelease(t *testing.T) {
	t.Parallel()
	w := startRelease(t, harness.FirstRelease, false, grouptest.Settings("offsets.topic.num.partitions=1",
		"group.consumer.max.session.timeout.ms=600000", "group.consumer.session.timeout.ms=600000")...)
	const upgraded, released = 1, 2
	w.Node(upgraded).Stop()
	w.Node(upgraded).Use(harness.Binary(t))
	w.Node(upgraded).Restart()
	w.Create("t", 2)
	w.Commit("first", "t", 0)
	mustHave := func(when, group string, want int64) {
		t.Helper()
		if got := w.Committed(group); got != want {
			t.Errorf("%s, group %s has offset %d, want %d", when, group, got, want)
		}
	}

	moveOffsets(w, upgraded)
	// "converted" has no commit after the tombstone of its classic group.
	classic := grouptest.JoinClassic(w, "converted", "t")
	classic.Leave()
	w.Commit("converted", "t", 1)
	members := map[string]*grouptest.Member{}
	for _, group := range []string{"waiting", "fallen-back", "converted"} {
		members[group] = grouptest.Join(w, grouptest.Consumer, group, "a", "t")
		grouptest.Settle(2, members[group])
	}
	members["waiting"].Commit("t", 1)
	members["fallen-back"].Commit("t", 1)

	moveOffsets(w, released)
	for group := range members {
		mustHave("on the last release", group, 1)
	}
	classic = grouptest.JoinClassic(w, "fallen-back", "t")
	classic.Leave()
	w.Commit("fallen-back", "t", 2)

	moveOffsets(w, upgraded)
	mustHave("back on this build", "waiting", 1)
	mustHave("back on this build", "converted", 1)
	mustHave("back on this build", "fallen-back", 2)
	epoch := members["waiting"].Epoch
	if grouptest.Settle(2, members["waiting"]); members["waiting"].Epoch != epoch {
		t.Errorf("the member that waited went from epoch %d to %d", epoch, members["waiting"].Epoch)
	}
	// The classic group has replaced the consumer group, whose member must not keep partitions.
	successor := grouptest.Join(w, grouptest.Consumer, "fallen-back", "b", "t")
	grouptest.Settle(2, successor)
	successor.Commit("t", 3)

	moveOffsets(w, released)
	moveOffsets(w, upgraded)
	mustHave("after another visit", "fallen-back", 3)
	if d := grouptest.Describe(w, grouptest.Consumer, "fallen-back"); len(d.Members) != 1 {
		t.Errorf("after another visit, the group has the members %v, want only b", d.Members)
	}
}

// moveOffsets makes a broker the coordinator of all groups.
func moveOffsets(w *harness.World, to int32) {
	w.T.Helper()
	w.AwaitISR(protocol.OffsetsTopic, 1, 2, 3)
	w.Move(protocol.OffsetsTopic, append([]int32{to}, w.Others(to)...))
	w.Await("the coordinator to move", func() bool {
		harness.Ask[*kmsg.ElectLeadersResponse](w, kmsg.NewPtrElectLeadersRequest())
		return w.Leader(protocol.OffsetsTopic) == to
	})
	harness.AwaitReplayed(w.T, w.Nodes)
}
