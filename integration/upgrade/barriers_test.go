//go:build integration

package upgrade

import (
	"regexp"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/protocol"
)

// A coordinator of this build writes a tombstone before it replies to a read. The group coordinator
// does so only while one of its followers is missing.

func TestReleaseLoadsGroupsAroundBarriers(t *testing.T) {
	t.Parallel()
	for _, release := range harness.Releases(t) {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			w := startRelease(t, release, false, groupSettings(3)...)
			w.Create("t", 1)
			upgradeNode(w, 1)
			mustLoadAroundBarriers(w, release != harness.FirstRelease)
			if line := skippedRecord.FindString(w.Node(2).Log()); line != "" {
				t.Errorf("the release logged: %s", line)
			}
		})
	}
}

var skippedRecord = regexp.MustCompile(`(?m)^.*(skipped .*record|cannot decode|cannot be decoded).*$`)

func TestMixedKafkaLoadsGroupsAroundBarriers(t *testing.T) {
	harness.Soak(t)
	w := newWorld(t, harness.StartSplit(t, kinds(1, harness.Klamm), []harness.Kind{harness.Klamm, harness.Kafka, harness.Klamm}, groupSettings(3)...))
	w.Create("t", 1)
	mustLoadAroundBarriers(w, true)
	expectNoCoordinatorFailure(t, w.Node(2))
}

// mustLoadAroundBarriers has broker 1 write state between barriers, and reads it from broker 2.
func mustLoadAroundBarriers(w *harness.World, shares bool) {
	w.Commit("g", "t", 1)
	aroundBarriers(w, protocol.OffsetsTopic, func(group string) { w.Commit(group, "t", 7) }, func() int64 { return w.Committed("g") })
	for _, g := range harness.AskAt[*kmsg.ListGroupsResponse](w, 2, kmsg.NewPtrListGroupsRequest()).Groups {
		if g.Group == "" {
			w.T.Error("broker 2 lists the group of the barriers")
		}
	}
	if !shares {
		return
	}
	id := w.TopicID("t")
	w.Await("a share coordinator", func() bool {
		find := &kmsg.FindCoordinatorRequest{CoordinatorType: 2, CoordinatorKeys: []string{"g:" + protocol.UUID(id).String() + ":0"}}
		return harness.AskAt[*kmsg.FindCoordinatorResponse](w, 1, find).Coordinators[0].ErrorCode == 0
	})
	initialize := &kmsg.InitializeShareGroupStateRequest{Topics: []kmsg.InitializeShareGroupStateRequestTopic{
		{TopicID: id, Partitions: []kmsg.InitializeShareGroupStateRequestTopicPartition{{StateEpoch: 1, StartOffset: 7}}},
	}}
	summarize := &kmsg.ReadShareGroupStateSummaryRequest{GroupID: "g", Topics: []kmsg.ReadShareGroupStateSummaryRequestTopic{
		{TopicID: id, Partitions: []kmsg.ReadShareGroupStateSummaryRequestTopicPartition{{}}},
	}}
	aroundBarriers(w, protocol.ShareGroupStateTopic, func(group string) {
		initialize.GroupID = group
		w.Await("the share partition to be initialized", func() bool {
			return harness.AskAt[*kmsg.InitializeShareGroupStateResponse](w, w.Leader(protocol.ShareGroupStateTopic), initialize).Topics[0].Partitions[0].ErrorCode == 0
		})
	}, func() (start int64) {
		w.Await("the share partition's state", func() bool {
			p := harness.AskAt[*kmsg.ReadShareGroupStateSummaryResponse](w, w.Leader(protocol.ShareGroupStateTopic), summarize).Topics[0].Partitions[0]
			start = p.StartOffset
			return p.ErrorCode == 0
		})
		return start
	})
}

// aroundBarriers checks that read returns 7 from broker 2 after broker 1 has served write between two barriers.
func aroundBarriers(w *harness.World, topic string, write func(group string), read func() int64) {
	w.T.Helper()
	moveCoordinator(w, topic, 1)
	barrier := func() {
		before := w.Count(topic)
		w.Await("a read to append a barrier to "+topic, func() bool {
			read()
			return w.Count(topic) > before
		})
	}
	w.Node(3).Stop()
	barrier()
	write("g")
	barrier()
	w.Node(3).Restart()
	moveCoordinator(w, topic, 2)
	write("filler") // Kafka can miss the last advance of the high watermark, and then waits for the next
	if got := read(); got != 7 {
		w.T.Errorf("broker 2 has loaded offset %d from %s, want 7", got, topic)
	}
}
