package storage

import (
	"io"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol/batch"
)

// LastStableOffset returns the high watermark, held back by the first
// transaction that is open, or whose marker is not below the high watermark.
func (l *Log) LastStableOffset(highWatermark int64) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if highWatermark > l.localStartLocked() && highWatermark < l.endedFrom {
		l.mu.Unlock()
		err := l.restoreEnded(highWatermark)
		l.mu.Lock()
		if err != nil {
			return min(l.logStart, highWatermark)
		}
	}
	if first, ok := l.producers.FirstUnstable(highWatermark); ok {
		return min(max(first, l.logStart), highWatermark)
	}
	return highWatermark
}

// restoreEnded finds the transactions that ended between the high watermark and the snapshot
// from which the producer state was loaded. A snapshot lists only the open ones.
func (l *Log) restoreEnded(highWatermark int64) error {
	l.auditing.Lock()
	defer l.auditing.Unlock()
	l.mu.Lock()
	end, replays := l.endedFrom, l.replays
	l.mu.Unlock()
	found := false
	err := segment.Source(l.openSegment).Walk(highWatermark, end, func(b batch.Batch) error {
		if found = b.IsControl(); found {
			return io.EOF
		}
		return nil
	})
	var earlier segment.Restored
	if found {
		earlier, err = l.restoreProducers(highWatermark, end)
	}
	// These transactions are decided, so damage is no reason to hold readers back.
	if err = l.walkFailed(err); err != nil && !segment.IsDamage(err) {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.replays == replays {
		l.endedFrom = min(end, highWatermark)
		if found && err == nil {
			l.producers.Ended = append(l.producers.Ended, earlier.Ended...)
		}
	}
	return nil
}
