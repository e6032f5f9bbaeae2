package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/vfs"
)

func TestCopiedBatchesAreSpreadOverSegmentsWithOneResult(t *testing.T) {
	opts := smallOptions()
	var batches []byte
	for i := range 7 {
		b := batch.Batch(produced{value: fmt.Sprintf("%080d", i), timestamp: int64(100 - i)}.build(t))
		b.SetBaseOffset(int64(i))
		batches, opts.Config.SegmentBytes = append(batches, b...), int32(3*len(b))
	}
	l := openTest(t, vfs.NewMem(), "/t-0", opts)
	result, err := l.AppendAsFollower(batches)
	check(t, err)
	expectEqual(t, "the result", result, AppendResult{LastOffset: 6, MaxTimestampMs: 100})
	var bases []int64
	for _, e := range l.SegmentExtents() {
		bases = append(bases, e.Base)
	}
	expectEqual(t, "the segments", fmt.Sprint(bases), "[0 3 6]")

	result, err = l.AppendAsFollower(nil)
	check(t, err)
	expectEqual(t, "the result without batches", [2]int64{result.FirstOffset, result.LastOffset}, [2]int64{-1, 6})
}

func TestRefusedAppendChangesNeitherTheLogNorItsProducers(t *testing.T) {
	sent := func(sequence int32) []byte {
		return produced{producer: &batch.Producer{ID: 7, BaseSequence: sequence}}.build(t)
	}
	opts := smallOptions()
	opts.Config.SegmentBytes = int32(2 * len(sent(0)))
	l := openTest(t, vfs.NewMem(), "/t-0", opts)
	appendTest(t, l, sent(0), 0)
	for name, c := range map[string]struct {
		batches []byte
		opts    AppendOptions
		want    error
	}{
		"no batch":                    {nil, AppendOptions{}, protocol.ErrInvalidRecord},
		"an incomplete second batch":  {append(sent(1), sent(2)[:20]...), AppendOptions{}, protocol.ErrCorruptMessage},
		"more than a segment":         {slices.Concat(sent(1), sent(2), sent(3)), AppendOptions{}, protocol.ErrRecordListTooLarge},
		"a batch after a refused one": {sent(2), AppendOptions{AfterRefusal: true}, protocol.ErrNotEnoughReplicas},
	} {
		_, err := l.AppendAsLeader(c.batches, 0, c.opts)
		expectError(t, "an append of "+name, err, c.want)
	}
	_, err := l.AppendAsFollower(sent(1)[:20])
	expectError(t, "a copy of an incomplete batch", err, protocol.ErrCorruptMessage)

	result := appendTest(t, l, slices.Concat(sent(1), sent(2)), 0) // exactly one segment
	expectEqual(t, "the offsets", [2]int64{result.FirstOffset, result.LastOffset}, [2]int64{1, 2})
	check(t, l.Close())
	if _, err := l.AppendAsFollower(sent(3)); !errors.Is(err, errClosed) {
		t.Errorf("a copy to a closed log returned %v", err)
	}
}

func TestFlushIsDueAfterEveryFlushMessagesRecords(t *testing.T) {
	opts := smallOptions()
	opts.Config.FlushMessages = 2
	l := openTest(t, vfs.NewMem(), "/t-0", opts)
	for i := range 4 {
		result := appendTest(t, l, record(t, "v"), 0)
		expectEqual(t, fmt.Sprint("a flush is due at offset ", i), result.FlushDue, i%2 == 1)
		if result.FlushDue {
			check(t, l.Flush(l.LEO()))
		}
	}
}

func TestAssignedTopicIDIsDurableAndFinal(t *testing.T) {
	mem := vfs.NewMem()
	l := openTest(t, mem, "/t-0", smallOptions())
	check(t, errors.Join(l.FlushAll(), l.AssignTopicID(protocol.UUID{1}), l.AssignTopicID(protocol.UUID{1}), l.FlushAll()))
	expectError(t, "another ID", l.AssignTopicID(protocol.UUID{2}), protocol.ErrInconsistentTopicID)
	expectEqual(t, "the ID after a power cut", openTest(t, mem.Crash(nil), "/t-0", smallOptions()).TopicID(), protocol.UUID{1})
}

func TestBatchesWhoseOffsetsExceedASegmentAreRefused(t *testing.T) {
	l := openTest(t, vfs.NewMem(), "/t-0", smallOptions())
	wide := record(t, "v")
	binary.BigEndian.PutUint32(wide[23:], math.MaxInt32-1) // the last offset delta
	_, err := l.AppendAsLeader(slices.Concat(wide, wide), 0, AppendOptions{})
	if !errors.Is(err, protocol.ErrInvalidRecord) || !strings.Contains(err.Error(), "offsets 0 to 4294967293 ") {
		t.Errorf("the append returned %v", err)
	}
}
