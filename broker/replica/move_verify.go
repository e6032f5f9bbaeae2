package replica

import (
	"errors"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// A start reads only the end of a future replica, and the scrub reads none of it. So a move that an earlier process
// began reads the future replica once before it copies more. Otherwise it could replace an intact log with a damaged copy.

// verifyMore reads the next batches of the future replica, and truncates it where they are damaged or missing.
// It returns the number of bytes read, and buf or a larger buffer.
func (mv *move) verifyMore(log partitionLog, buf []byte) (read int, grown []byte, err error) {
	records, buf, err := readBatches(mv.future, mv.verifiedTo, buf)
	if err != nil && !errors.Is(err, protocol.ErrCorruptMessage) && !errors.Is(err, protocol.ErrOffsetOutOfRange) {
		return 0, buf, err
	}
	isIntact := err == nil && len(records) > 0
	for rest := records; isIntact && len(rest) > 0; {
		b := batch.Batch(rest)
		if isIntact, err = mayFollow(log, mv.verifiedTo, b); err != nil {
			return len(records), buf, err
		}
		if isIntact {
			mv.verifiedTo, rest = b.NextOffset(), rest[b.Size():]
		}
	}
	if isIntact {
		return len(records), buf, nil
	}
	err = mv.future.TruncateTo(mv.verifiedTo)
	mv.isVerified = err == nil
	return len(records), buf, err
}

// mayFollow reports whether b can be the first batch of a log's copy from an offset on.
func mayFollow(log partitionLog, from int64, b batch.Batch) (bool, error) {
	if from >= b.BaseOffset() {
		return true, nil
	}
	if from < localStart(log) {
		return false, nil // The log has offloaded these offsets, so it cannot confirm the gap.
	}
	// Compaction leaves the same gap in the log. If damage has raised b's base offset, which no CRC covers, the
	// log's batch ends before b does.
	slice, err := log.Read(from, 1, b.LastOffset(), true)
	if err != nil {
		return false, err
	}
	defer slice.Release()
	return slice.Size() == 0, nil
}
