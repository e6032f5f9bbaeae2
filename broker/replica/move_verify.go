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
func (mv *move) verifyMore(log Log, buf []byte) (read int, grown []byte, err error) {
	records, buf, err := readBatches(mv.future, mv.verifiedTo, buf)
	if err != nil && !errors.Is(err, protocol.ErrCorruptMessage) && !errors.Is(err, protocol.ErrOffsetOutOfRange) {
		return 0, buf, err
	}
	isIntact := err == nil && len(records) > 0
	for rest := records; isIntact && len(rest) > 0; {
		b := batch.Batch(rest)
		if isIntact, err = isEmptyBetween(log, mv.verifiedTo, b.BaseOffset()); err != nil {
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

// isEmptyBetween reports whether a log has no batch between two offsets, so that a copy lacks nothing by skipping them.
func isEmptyBetween(log Log, from, to int64) (bool, error) {
	if from >= to {
		return true, nil
	}
	slice, err := log.Read(from, 1, to, true)
	if err != nil {
		return false, err
	}
	defer slice.Release()
	return slice.Size() == 0, nil
}
