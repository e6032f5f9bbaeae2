package storage

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/klamm/klamm/protocol"
)

func (r *testReplica) exportRuns(from, to, batchesPerRun int64, maxRuns int) []*Export {
	r.t.Helper()
	runs, err := r.ExportRuns(from, to, batchesPerRun*replicaBatchBytes, maxRuns)
	check(r.t, err)
	r.t.Cleanup(func() { ReleaseAll(runs) })
	return runs
}

func describeRuns(runs []*Export) string {
	var texts []string
	for _, run := range runs {
		texts = append(texts, fmt.Sprintf("%d-%d:%d", run.Base, run.End, run.Bytes/replicaBatchBytes))
	}
	return strings.Join(texts, " ")
}

func TestExportedRunsContinueEachOtherWithinTheirLimits(t *testing.T) {
	r := fullReplica(t)
	expectEqual(t, "whole segments", describeRuns(r.exportRuns(0, 30, 20, 9)), "0-20:20 20-30:10")
	expectEqual(t, "parts of segments", describeRuns(r.exportRuns(8, 19, 6, 9)), "8-10:2 10-16:6 16-19:3")
	expectEqual(t, "batches above the limit", describeRuns(r.exportRuns(3, 5, 0, 9)), "3-4:1 4-5:1")
	expectEqual(t, "too many runs", describeRuns(r.exportRuns(0, 30, 4, 2)), "0-4:4 4-8:4")
	expectEqual(t, "an empty range", describeRuns(r.exportRuns(5, 5, 4, 2)), "")

	compacted := fullReplica(t, 5, 6, 7)
	expectEqual(t, "a range that ends in a gap", describeRuns(compacted.exportRuns(2, 7, 20, 9)), "2-7:3")
	expectEqual(t, "only a gap", describeRuns(compacted.exportRuns(5, 8, 20, 9)), "")

	check(t, r.AdvanceLogStart(4))
	_, err := r.ExportRuns(0, 30, 1000, 9)
	expectError(t, "an export of deleted records", err, protocol.ErrOffsetOutOfRange)
}

func TestExportKnowsWhetherCompactionHasRemovedRecords(t *testing.T) {
	r := fullReplica(t, 15)
	for bounds, want := range map[[2]int64]bool{{5, 15}: true, {5, 16}: false, {5, 20}: false, {16, 30}: true} {
		hasAll, err := r.exportRuns(bounds[0], bounds[1], 100, 1)[0].HasAllOffsets()
		check(t, err)
		expectEqual(t, fmt.Sprint("has all offsets of ", bounds), hasAll, want)
	}
}

func TestScanOfAnExportPassesOnlyIntactBytes(t *testing.T) {
	r := fullReplica(t)
	run := r.exportRuns(8, 12, 100, 1)[0]
	var got, want []byte
	for i := 8; i < 12; i++ {
		want = append(want, replicaBatch(t, i)...)
	}
	check(t, run.Scan(t.Context(), func(p []byte) { got = append(got, p...) }))
	if !bytes.Equal(got, want) {
		t.Errorf("the scan has passed %d bytes, which differ from the %d of the batches", len(got), len(want))
	}
	n, err := run.ReadAt(make([]byte, 10), run.Bytes-4)
	if n != 4 || err != io.EOF {
		t.Errorf("a read across the end returned %d, %v", n, err)
	}
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	expectError(t, "a cancelled scan", run.Scan(cancelled, func([]byte) {}), context.Canceled)

	// The CRC covers the record at byte 100, but not the base offset, which ends at byte 7.
	for _, at := range []int{100, 7} {
		r := fullReplica(t)
		run := r.exportRuns(8, 12, 100, 1)[0]
		r.flip(10, at, 1)
		if run.Scan(t.Context(), func([]byte) {}) == nil {
			t.Errorf("the scan accepts a change of byte %d", at)
		}
	}
}
