//go:build integration

package tiering

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/integration/internal/tiertest"
	"github.com/klamm/klamm/protocol"
)

// TestOffsetsAndErrorsAreKafkas also passes with KLAMM_NODE=kafka.
func TestOffsetsAndErrorsAreKafkas(t *testing.T) {
	w := startTopic(t, 2, []int32{1, 2})
	w.wantOffsets("empty", "0@0 -1@-1 0@0 -1@-1 "+differs("0@0", "-1@-1"))
	w.put(1)
	w.wantOffsets("before an upload", "0@0 9@0 0@0 -1@-1 0@0")
	w.offload(2)
	w.moveTo(2, 1)
	check.Equal(t, "the second leader epoch", w.epoch, 1)
	w.offload(1)
	w.wantOffsets("epoch 0 is remote", "0@0 39@1 30@1 29@0 30@1")
	w.offload(2)
	w.wantOffsets("both epochs are remote", "0@0 59@1 50@1 49@1 50@1")
	w.mustServe(2, 0)
	w.wantTime(0, 0, 0)
	w.wantTime(w.timeAt(15), 15, 0)
	w.wantTime(w.timeAt(29)+1, 30, 1)
	w.wantTime(w.timeAt(49)+1, 50, 1)
	check.Equal(t, "the offset of a later time", w.lookUp(w.timeAt(60)).Offset, -1)
	_, size := w.logDir()
	check.Equal(t, "the size in DescribeLogDirs", size, int64(len(w.fetch(2, asConsumer, 50).RecordBatches)))

	deleted := harness.AskAt[*kmsg.DeleteRecordsResponse](w.World, 2, requests.DeleteRecords(events, 0, 15)).Topics[0].Partitions[0]
	check.Equal(t, "the low watermark", deleted.LowWatermark, 15)
	w.wantOffsets("after DeleteRecords", "15@0 59@1 50@1 49@1 50@1")
	w.wantTime(0, 15, 0)
	w.mustServe(2, 15)
	w.wantFetch(asConsumer, 14, protocol.ErrOffsetOutOfRange, -1, -1)
	w.wantFetch(asConsumer, 61, protocol.ErrOffsetOutOfRange, -1, -1)
	w.wantFetch(asConsumer, 15, protocol.None, 15, 60)
	w.wantFetch(1, 14, protocol.ErrOffsetOutOfRange, -1, -1)
	w.wantFetch(1, 15, protocol.ErrOffsetMovedToTieredStorage, 15, 60)
	w.wantFetch(protocol.DebuggingReplica, 15, differs(protocol.ErrOffsetMovedToTieredStorage, protocol.None), 15, 60)

	w.configure("remote.log.copy.disable=true", "local.retention.bytes=-2")
	w.put(2)
	w.mustServe(2, 15)
	w.wantOffsets("copy disabled", "15@0 79@1 50@1 49@1 50@1")
	w.configure("remote.log.copy.disable=false")
	w.awaitOffset(requests.LatestTiered, 69)
	w.wantOffsets("copy enabled", "15@0 79@1 50@1 69@1 70@1")

	w.configure(tiertest.Off...)
	w.awaitOffset(requests.Earliest, 50)
	w.wantOffsets("disabled", "50@1 79@1 50@1 -1@-1 -1@-1")
	w.wantFetch(asConsumer, 49, protocol.ErrOffsetOutOfRange, -1, -1)
	w.configure("remote.storage.enable=true")
	w.put(1)
	w.awaitOffset(requests.LatestTiered, 79)
	w.configure("local.retention.bytes=1")
	w.awaitOffset(requests.EarliestLocal, 80)
	w.wantOffsets("enabled again", "50@1 89@1 80@1 79@1 80@1")
	// The offsets from 50 to 69 were in both tiers when tiering was turned off.
	wantCode(t, "a fetch of offset 69", w.fetch(2, asConsumer, 69).ErrorCode, differs(protocol.None, protocol.ErrOffsetOutOfRange))
	w.mustServe(2, differs[int64](50, 70))

	w.baseMs -= 60_000
	w.offload(1)
	w.wantOffsets("the largest timestamp is remote", differs("50@1 89@1 90@1 89@1 90@1", "50@1 99@1 90@1 89@1 90@1"))
	w.configure("local.retention.ms=1")
	w.awaitOffset(requests.EarliestLocal, 100)
	w.wantOffsets("an idle segment has rolled", differs("50@1 89@1 100@1 99@1 100@1", "50@1 -1@-1 100@1 99@1 -1@-1"))
}

// differs marks a difference that integration/oracle/differences.md lists.
func differs[T comparable](klamm, kafka T) T {
	if onKafka() {
		return kafka
	}
	return klamm
}

// wantOffsets checks OFFSET@EPOCH for the timestamps -2 to -6.
func (w *tieredTopic) wantOffsets(when, want string) {
	w.T.Helper()
	var got []string
	for timestamp := int64(requests.Earliest); timestamp >= requests.EarliestPendingUpload; timestamp-- {
		p := w.lookUp(timestamp)
		wantCode(w.T, fmt.Sprint(when, ": ListOffsets for ", timestamp), p.ErrorCode, protocol.None)
		got = append(got, fmt.Sprint(p.Offset, "@", p.LeaderEpoch))
	}
	if !slices.Equal(got, strings.Fields(want)) {
		w.T.Errorf("%s: the offsets for -2 to -6 are %s, want %s", when, got, want)
	}
}

func (w *tieredTopic) wantTime(timestamp, offset int64, epoch int32) {
	w.T.Helper()
	if p := w.lookUp(timestamp); p.ErrorCode != 0 || p.Offset != offset || p.LeaderEpoch != epoch || p.Timestamp != w.timeAt(offset) {
		w.T.Errorf("ListOffsets for %d: got %+v, want offset %d of epoch %d with timestamp %d", timestamp, p, offset, epoch, w.timeAt(offset))
	}
}

func (w *tieredTopic) wantFetch(replica int32, offset int64, code protocol.Error, logStart, highWatermark int64) {
	w.T.Helper()
	if p := w.fetch(w.leader, replica, offset); protocol.Error(p.ErrorCode) != code || p.LogStartOffset != logStart || p.HighWatermark != highWatermark {
		w.T.Errorf("replica %d at offset %d: got %v and the range %d to %d, want %v and %d to %d",
			replica, offset, protocol.Error(p.ErrorCode), p.LogStartOffset, p.HighWatermark, code, logStart, highWatermark)
	}
}

func TestDumpLogReadsAnUploadedSegment(t *testing.T) {
	harness.Soak(t)
	w := startTopic(t, 1, []int32{1})
	w.offload(3)
	object := filepath.Join(w.bucket.Download(), w.bucket.Glob(segmentKeys)[1])
	for _, out := range []string{
		clustertest.Tool(t, "dump-log", "--print-data-log", "--files", object),
		harness.MustRun(t, "log", "dump", "--records", object),
	} {
		check.Contains(t, out, "Log starting offset: 10", "baseOffset: 10 lastOffset: 19", "isvalid: true", "payload: "+valueAt(19))
	}
}
