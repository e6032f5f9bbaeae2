package role

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/protocol"
)

// stopWithSegments creates the topic t with two batches in each segment, and stops the broker. It
// returns the partition's directory.
func (n *node) stopWithSegments(policy string) string {
	n.create(topicRequest("t", "cleanup.policy="+policy, "internal.segment.bytes=1024", "min.compaction.lag.ms=3600000"))
	for range 3 {
		n.produce("t", "a="+largeValue+" b="+largeValue)
	}
	n.must(n.stopBroker())
	return filepath.Join(n.dirOf("t"), "t-0")
}

// largeValue makes a batch fill over a third of the smallest segment.
var largeValue = strings.Repeat("v", 400)

// fetchOnce fetches from the topic t without a retry.
func (n *node) fetchOnce(offset int64) kmsg.FetchResponseTopicPartition {
	req, want := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	want.FetchOffset, want.PartitionMaxBytes = offset, 1<<20
	req.Topics = []kmsg.FetchRequestTopic{{TopicID: n.topicID("t"), Partitions: []kmsg.FetchRequestTopicPartition{want}}}
	return ask[*kmsg.FetchResponse](n, req).Topics[0].Partitions[0]
}

// awaitLeadership waits until the broker serves the last segment of the topic t.
func (n *node) awaitLeadership() {
	n.await("the broker leads", func() bool { return n.fetchOnce(4).ErrorCode == 0 })
}

func TestOnlyReplicaBeginsAfterItsRemovedFirstSegment(t *testing.T) {
	withBroker(t, "", func(t *testing.T, n *node) {
		n.must(segment.RemoveFiles(n.fs, n.stopWithSegments("delete"), 0))
		for range 2 {
			n.must(n.startBroker())
			n.awaitLeadership()
			if got := n.fetchOnce(2).LogStartOffset; got != 2 {
				t.Fatalf("the log start offset is %d, want 2", got)
			}
			n.awaitProblem(problem.RecordsLost, true)
			req := kmsg.NewPtrDescribeLogDirsRequest()
			logreport.QueryCall.Ask(req, logreport.Query{})
			result, _ := logreport.QueryCall.Read(ask[*kmsg.DescribeLogDirsResponse](n, req))
			if got := result.Losses; len(got) != 1 || got[0].From != 0 || got[0].To != 2 {
				t.Errorf("the losses are %v, want offsets 0 to 1", got)
			}
			if slices.Contains(n.problems(), problem.ReplicaDamaged) {
				t.Error("the replica counts as damaged")
			}
			n.must(n.stopBroker())
		}
	})
}

func TestCompactedLogWithoutItsFirstSegmentWaitsForAnOperator(t *testing.T) {
	for _, policy := range []string{"compact", "compact,delete"} {
		withBroker(t, "", func(t *testing.T, n *node) {
			n.must(segment.RemoveFiles(n.fs, n.stopWithSegments(policy), 0))
			n.must(n.startBroker())
			n.awaitLeadership()
			n.awaitProblem(problem.ReplicaDamaged, true)
			if got := protocol.Error(n.fetchOnce(0).ErrorCode); got != protocol.ErrCorruptMessage {
				t.Errorf("with the policy %s, a fetch gets %v", policy, got)
			}
		})
	}
}

// Kafka's cleaner leaves segments that end before the next one begins.
func TestOnlyReplicaServesCleanerGapsAfterACrashWithoutIndexesAndRecoveryPoints(t *testing.T) {
	withBroker(t, "", func(t *testing.T, n *node) {
		dir := n.stopWithSegments("compact")
		for _, base := range []int64{0, 2} {
			file, err := n.fs.OpenWrite(filepath.Join(dir, segment.FileName(base, segment.LogSuffix)))
			n.must(err)
			size, err := file.Size()
			n.must(errors.Join(err, file.Truncate(size/2), file.Close(), segment.RemoveIndexFiles(n.fs, dir, base)))
		}
		for _, name := range []string{".kafka_cleanshutdown", "recovery-point-offset-checkpoint"} {
			n.must(n.fs.Remove(filepath.Join(filepath.Dir(dir), name)))
		}
		n.must(n.startBroker())
		n.awaitLeadership()
		if got := strings.ReplaceAll(n.consume("t"), "="+largeValue, ""); got != "a a a b" {
			t.Errorf("the topic has the keys %q", got)
		}
	})
}

func TestOnlyReplicaServesSkippedSegmentsThatArePutBack(t *testing.T) {
	withBroker(t, "", func(t *testing.T, n *node) {
		dir := n.stopWithSegments("delete")
		path := func(base int64) string { return filepath.Join(dir, segment.FileName(base, segment.LogSuffix)) }
		startAt := func(want int64) {
			t.Helper()
			n.must(n.startBroker())
			n.awaitLeadership()
			got := n.fetchOnce(want)
			if got.LogStartOffset != want || len(got.RecordBatches) == 0 {
				t.Fatalf("the log begins at %d and a fetch gets the code %d, want records from %d", got.LogStartOffset, got.ErrorCode, want)
			}
		}
		for _, base := range []int64{0, 2} {
			n.must(n.fs.Rename(path(base), path(base)+".away"))
			startAt(base + 2)
			n.must(n.stopBroker())
		}
		for _, base := range []int64{2, 0} {
			n.must(n.fs.Rename(path(base)+".away", path(base)))
			startAt(base)
			n.must(n.stopBroker())
		}
		startAt(0)

		// A deletion of the same offsets outlasts a restart.
		req := kmsg.NewPtrDeleteRecordsRequest()
		req.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 4}}}}
		ask[*kmsg.DeleteRecordsResponse](n, req)
		n.must(n.stopBroker())
		startAt(4)
	})
}
