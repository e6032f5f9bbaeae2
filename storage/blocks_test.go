package storage

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/vfs"
)

// blocksOf returns one block for each batch. It notes the offset that Done gets in readTo.
func blocksOf(batches []batch.Batch, readTo *int64) *Blocks {
	b := &Blocks{End: batches[len(batches)-1].NextOffset(), Done: func(next int64) { *readTo = next }}
	for _, one := range batches {
		b.Data = append(b.Data, one)
	}
	return b
}

func TestBlocksAreReadLikeALog(t *testing.T) {
	batches := all(t, tieredLog(t, vfs.NewMem()), 0) // 0-9, a transaction at 10-19, its abort at 20, and 21-29
	var readTo int64
	blocks := func() *Blocks {
		readTo = -1
		b := blocksOf(batches, &readTo)
		b.Aborted = []producer.AbortedTxn{{ProducerID: 7, FirstOffset: 10, LastOffset: 20}}
		return b
	}
	for _, c := range []struct {
		from, limit int64
		want        []batch.Batch
		aborted     int
	}{{0, 10, batches[:1], 0}, {0, 20, batches[:2], 1}, {20, 99, batches[2:], 1}, {21, 99, batches[3:], 0}, {10, 10, nil, 0}} {
		s, aborted, err := blocks().Read(c.from, 1<<20, c.limit, true)
		check(t, err)
		data, err := s.Bytes()
		check(t, err)
		if !slices.Equal(data, slices.Concat(c.want...)) || len(aborted) != c.aborted {
			t.Errorf("from %d to %d: %d bytes and the aborted transactions %v", c.from, c.limit, len(data), aborted)
		}
		s.Release()
		expectEqual(t, "the offset that was reached", readTo, min(c.limit, 30))
	}

	for readCommitted, want := range map[bool]string{false: "[false true false]", true: "[true true false]"} {
		s, outline, err := blocks().ReadOutline(OutlineRequest{From: 10, To: 99, MaxBytes: 1 << 20, ReadCommitted: readCommitted}, 99)
		check(t, err)
		s.Release()
		var hidden []bool
		for _, b := range outline {
			hidden = append(hidden, b.Hidden)
		}
		expectEqual(t, "the hidden batches", fmt.Sprint(hidden), want)
	}

	short := blocks()
	short.End = 5
	for delta, want := range map[int64]bool{4: true, 5: false} {
		found, ok, err := short.OffsetForTimestamp(testNow.UnixMilli()+delta, 0)
		if err != nil || ok != want || ok && found.Offset != delta {
			t.Errorf("the search for offset %d found %+v, %t, %v", delta, found, ok, err)
		}
	}
	_, err := blockFile{short}.ReadAt(make([]byte, 1<<20), 0)
	expectError(t, "a read beyond the blocks", err, io.EOF)
}

func TestReadOfBlocksSkipsEmptiedBatches(t *testing.T) {
	batches := all(t, fullReplica(t).Log, 0)[:3]
	batches[0], batches[1] = batches[0].AppendEmpty(nil), batches[1].AppendEmpty(nil)
	for limit, wantEmptied := range map[int64]bool{2: true, 3: false} {
		s, _, err := blocksOf(batches, new(int64)).Read(0, 1, limit, true)
		check(t, err)
		expectEqual(t, "emptied", s.Emptied(), wantEmptied)
		expectEqual(t, "the next offset", s.NextOffset(), limit)
		s.Release()
	}
}

// A producer snapshot has only a producer's last batch, and remote storage has the earlier ones.
func TestRetryOfAnOffloadedBatchIsFoundInRemoteStorage(t *testing.T) {
	sent := func(id int64, sequence int32) []byte {
		return produced{producer: &batch.Producer{ID: id, BaseSequence: sequence}}.build(t)
	}
	leader := openTest(t, vfs.NewMem(), "/t-0", tieredOptions())
	for sequence := range int32(3) {
		appendTest(t, leader, sent(7, sequence), 0)
		appendTest(t, leader, sent(8, sequence), 0)
	}
	uploaded := all(t, leader, 0)
	check(t, errors.Join(leader.Roll(), leader.Offload(6, 0)))
	prefix, err := leader.RemotePrefix()
	check(t, err)
	l := openTest(t, vfs.NewMem(), "/t-0", tieredOptions())
	check(t, l.RestartAfter(prefix))

	var searched []int64
	for len(searched) < 10 {
		result, err := l.AppendAsLeader(sent(7, 0), 1, AppendOptions{})
		search, searches := errors.AsType[*RemoteSearch](err)
		if !searches {
			if err != nil || !result.Duplicate || result.FirstOffset != 0 {
				t.Errorf("the retry returned %+v, %v", result, err)
			}
			break
		}
		expectError(t, "a search", err, protocol.ErrOutOfOrderSequenceNumber)
		searched = append(searched, search.Offset())
		block := func() *Blocks { // of two batches
			first := search.Offset() / 2 * 2
			return &Blocks{Data: [][]byte{slices.Concat(uploaded[first : first+2]...)}, Done: func(int64) {}}
		}
		used := block()
		check(t, search.Continue(used))
		expectError(t, "a search in released blocks", search.Continue(used), errRevoked)
		check(t, search.Continue(block())) // Another request has got there first.
	}
	expectEqual(t, "the searched offsets", fmt.Sprint(searched), "[3 1]")
	expectEqual(t, "the offset of the second batch", appendTest(t, l, sent(7, 1), 1).FirstOffset, 2)
}

func TestSegmentsOfATieredLogHaveExtentsAndAges(t *testing.T) {
	l := tieredLog(t, vfs.NewMem())
	check(t, l.Offload(10, 0))
	var extents []string
	for _, e := range l.SegmentExtents() {
		extents = append(extents, fmt.Sprintf("%d-%d empty=%t", e.Base, e.End, e.Bytes == 0))
	}
	expectEqual(t, "the extents", fmt.Sprint(extents), "[10-20 empty=false 20-30 empty=false 30-30 empty=true]")
	expectEqual(t, "the epoch of a remote offset", EpochAt(l.Epochs(), 9), 0)
	_, err := l.ProducerSnapshot(0)
	if err == nil {
		t.Error("the log has a producer snapshot below its local start")
	}

	// A timestamp in the future does not count. The age of such a segment is that of its file.
	past, future := testNow.Add(-time.Hour).UnixMilli(), testNow.Add(time.Hour).UnixMilli()
	for timestamp, counts := range map[int64]bool{past: true, testNow.UnixMilli(): true, future: false} {
		offset := appendTest(t, l, timed(t, timestamp), 2).FirstOffset
		check(t, l.Roll())
		ms, err := l.SegmentTime(offset)
		check(t, err)
		expectEqual(t, fmt.Sprint("the age counts from ", timestamp), ms == timestamp, counts)
	}
}
