//go:build integration

package upgrade

import (
	"errors"
	"fmt"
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

// A group that replaces an empty group of another type continues its epochs. Each release must
// load the offsets and the generation from the records that this build writes for that.
func TestReleaseLoadsGroupsThatReplacedEmptyOnes(t *testing.T) {
	t.Parallel()
	for _, release := range harness.Releases(t) {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			replaceEmptyGroups(t, release)
		})
	}
}

func replaceEmptyGroups(t *testing.T, release string) {
	w := startRelease(t, release, false, grouptest.Settings("offsets.topic.num.partitions=1")...)
	const upgraded, released = 1, 2
	w.Create("t", 2)
	w.Commit("first", "t", 0)
	upgradeNode(w, upgraded)
	moveOffsets(w, upgraded)
	lastEpochs := map[string]int32{}
	for _, kind := range []grouptest.Type{grouptest.Consumer, grouptest.Streams} {
		modern, classic := fmt.Sprint(kind), fmt.Sprint("classic-after-", kind)
		for _, group := range []string{modern, classic} {
			w.Commit(group, "t", 1)
			grouptest.JoinClassic(w, group, "t").Leave()
			member := grouptest.Join(w, kind, group, "a", "t")
			member.Leave()
		}
		lastEpochs[classic] = grouptest.Describe(w, kind, classic).Epoch
		// The join is refused after the replacement, so the classic group has only that one record.
		_, err := grouptest.Ask(w, classic, &kmsg.JoinGroupRequest{Group: classic, SessionTimeoutMillis: 300_000},
			func(r *kmsg.JoinGroupResponse) int16 { return r.ErrorCode })
		if !errors.Is(err, protocol.ErrInconsistentGroupProtocol) {
			t.Fatalf("JoinGroup without protocols returned %v", err)
		}
	}
	mustHaveOffsets := func(when string) {
		t.Helper()
		for _, group := range []string{"consumer", "streams", "classic-after-consumer", "classic-after-streams"} {
			if got := w.Committed(group); got != 1 {
				t.Errorf("%s, group %s has offset %d, want 1", when, group, got)
			}
		}
	}

	moveOffsets(w, released)
	mustHaveOffsets("on the release")
	for group, epoch := range lastEpochs {
		if got := grouptest.JoinClassic(w, group, "t").Generation; got <= epoch {
			t.Errorf("on the release, group %s has generation %d after epoch %d", group, got, epoch)
		}
	}
	moveOffsets(w, upgraded)
	mustHaveOffsets("back on this build")
}

// moveOffsets makes a broker the coordinator of all groups.
func moveOffsets(w *harness.World, to int32) {
	w.T.Helper()
	moveCoordinator(w, protocol.OffsetsTopic, to)
}

// moveCoordinator makes a broker the leader of an internal topic that has one partition.
func moveCoordinator(w *harness.World, topic string, to int32) {
	w.T.Helper()
	w.AwaitISR(topic, 1, 2, 3)
	w.Move(topic, append([]int32{to}, w.Others(to)...))
	w.Await("the coordinator to move", func() bool {
		harness.Ask[*kmsg.ElectLeadersResponse](w, kmsg.NewPtrElectLeadersRequest())
		return w.Leader(topic) == to
	})
	harness.AwaitReplayed(w.T, w.Nodes)
}
