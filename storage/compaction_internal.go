package storage

// A coordinator replays its whole partition when it takes over. This file keeps the compacted
// internal topics close to the size of their live state.

// minInternalRollBytes keeps a small state from causing a pass for every few records.
const minInternalRollBytes = 1 << 20

// delaysTakeoverLocked reports whether the active segment is most of an internal topic's log. A roll then
// exceeds the default dirty ratio. While the cleaner is held back, the segments double in size and so stay few.
func (l *Log) delaysTakeoverLocked() bool {
	if !l.opts.internalTopic {
		return false
	}
	var closedBytes int64
	for _, s := range l.segments[:len(l.segments)-1] {
		closedBytes += s.Size
	}
	return l.activeLocked().Size > max(minInternalRollBytes, closedBytes)
}
