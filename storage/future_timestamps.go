package storage

import (
	"time"

	"github.com/klamm/klamm/protocol"
)

// FutureTimestamp describes a closed segment whose age counts from a time that has not come.
type FutureTimestamp struct {
	protocol.TopicPartition
	// Time is the largest timestamp in the segment, and Below is the offset behind the segment.
	Time  time.Time
	Below int64
}

// futureToleranceMs is the default of message.timestamp.after.max.ms, within which a producer's clock may be ahead.
const futureToleranceMs = 3_600_000

// FutureTimestamp describes a closed segment, given its largest timestamp and the offset behind it. It returns nil
// unless that timestamp is in the future.
func (l *Log) FutureTimestamp(newestMs, end int64) *FutureTimestamp {
	if newestMs == unknownAge || newestMs <= l.now().UnixMilli()+futureToleranceMs {
		return nil
	}
	return &FutureTimestamp{l.opts.partition, time.UnixMilli(newestMs), end}
}

// FutureTimestamps returns the segments with such a timestamp at which the last pass of the retention has stopped.
func (s *Store) FutureTimestamps() (found []FutureTimestamp) {
	if last := s.futureTimestamps.Load(); last != nil {
		for _, f := range *last {
			if l, exists := s.Get(f.TopicPartition); exists && l.LogStartOffset() < f.Below {
				found = append(found, f)
			}
		}
	}
	return found
}
