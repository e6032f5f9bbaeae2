//go:build integration

package storage

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

func TestCompactionOffsetsTopicStaysWithinTwoSegments(t *testing.T) {
	const keys, rounds, segmentBytes = 100, 10_000, 1 << 20
	t.Parallel()
	n := harness.Start(t, quickCleaner, "offsets.topic.num.partitions=1", fmt.Sprint("offsets.topic.segment.bytes=", segmentBytes))
	w := n.World()
	w.CreateOn("t", slices.Repeat([][]int32{{1}}, keys)...)
	w.Commit("early", "t", 7)
	w.Commit("deleted", "t", 8)
	harness.Ask[*kmsg.DeleteGroupsResponse](w, &kmsg.DeleteGroupsRequest{Groups: []string{"deleted"}})

	req := kmsg.NewPtrOffsetCommitRequest()
	partitions := make([]kmsg.OffsetCommitRequestTopicPartition, keys)
	topicID := harness.Ask[*kmsg.MetadataResponse](w, harness.MetadataRequest("t")).Topics[0].TopicID
	req.Group, req.Topics = "busy", []kmsg.OffsetCommitRequestTopic{{Topic: "t", TopicID: topicID, Partitions: partitions}}
	for round := range int64(rounds) {
		for i := range partitions {
			partitions[i].Partition, partitions[i].Offset = int32(i), round+1
		}
		if code := harness.Ask[*kmsg.OffsetCommitResponse](w, req).Topics[0].Partitions[keys-1].ErrorCode; code != 0 {
			t.Fatalf("commit %d: error %d", round, code)
		}
	}
	w.Await("two segments", func() bool { return len(check.Glob(t, n.Data("__consumer_offsets"+"-0", "*.log"))) == 2 })

	n.Kill()
	n.Restart()
	for group, want := range map[string]int64{"early": 7, "deleted": -1, "busy": rounds} {
		if got := w.Committed(group); got != want {
			t.Errorf("group %s has offset %d, want %d", group, got, want)
		}
	}
	w.Logged(n, "loaded the coordinator partition")
	load := regexp.MustCompile(`"records":(\d+),"took":([\d.]+).*loaded the coordinator`).FindStringSubmatch(n.Log())
	t.Logf("after %d commits the coordinator loaded %s records in %s ms", keys*rounds, load[1], load[2])
	const smallestRecord = 40
	if records, _ := strconv.Atoi(load[1]); records > 2*keys+segmentBytes/smallestRecord {
		t.Errorf("the coordinator loaded %d records", records)
	}
}
