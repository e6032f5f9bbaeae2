package sharedsync

import "slices"

// Member is one log's part in the shared syncs. The log's lock guards it. Without a Flusher it does
// nothing. All end offsets are exclusive.
type Member struct {
	Flusher *Flusher

	queued   []queuedAppends // oldest first
	syncedTo int64
	// nextCharge is the first Backlog.period in which the log's file has not been charged.
	nextCharge int64
}

// queuedAppends are a log's appends in one round.
type queuedAppends struct {
	round *Round
	end   int64
	size  int
}

// Queue adds an append to the next round. Its write must have returned.
func (m *Member) Queue(end int64, size int) {
	if m.Flusher == nil {
		return
	}
	m.collect()
	var last *Round
	if len(m.queued) > 0 {
		last = m.queued[len(m.queued)-1].round
	}
	if round := m.Flusher.join(last); round != last {
		m.queued = append(m.queued, queuedAppends{round: round})
	}
	q := &m.queued[len(m.queued)-1]
	q.end, q.size = end, q.size+size
	// A log that is copied in bulk delays the others like one that is not synced at all.
	if q.size > maxBacklogBytes {
		m.Flusher.AddBacklog(size)
	}
}

// AddBacklog records an append that needs no sync.
func (m *Member) AddBacklog(size int) {
	if m.Flusher == nil {
		return
	}
	if period := m.Flusher.cfg.Backlog.period.Load(); period >= m.nextCharge {
		m.nextCharge = period + 1
		size += fileBytes
	}
	m.Flusher.AddBacklog(size)
}

// RoundFor returns the first round that will cover the records below an offset. It returns nil if they
// are covered already, or are not queued.
func (m *Member) RoundFor(end int64) *Round {
	if m.SyncedTo() >= end {
		return nil
	}
	for _, q := range m.queued {
		if q.end >= end {
			return q.round
		}
	}
	return nil
}

// SyncedTo returns the offset below which shared syncs have covered the log's appends.
func (m *Member) SyncedTo() int64 {
	m.collect()
	return m.syncedTo
}

// collect takes the results of the rounds that have succeeded.
func (m *Member) collect() {
	for len(m.queued) > 0 && m.queued[0].round.succeeded.Load() {
		m.syncedTo = m.queued[0].end
		m.queued = slices.Delete(m.queued, 0, 1)
	}
}

// Flushed withdraws the appends below an offset, because the log has synced them itself.
func (m *Member) Flushed(end int64) {
	for len(m.queued) > 0 && m.queued[0].end <= end {
		m.queued[0].round.leave()
		m.queued = slices.Delete(m.queued, 0, 1)
	}
	if len(m.queued) > 0 {
		m.queued[0].size = 0 // or a log that is never idle would come to count as a bulk copy
	}
}

// Reset forgets all appends. A truncation must call it, because other records will get their offsets.
func (m *Member) Reset() {
	for _, q := range m.queued {
		q.round.leave()
	}
	m.queued, m.syncedTo = nil, 0
}
