package storage

import (
	"slices"
	"time"

	"github.com/klamm/klamm/internal/logfile/producer"
)

// crowdedCheck is the time between two checks of the limit while there is room.
const crowdedCheck = time.Second

// crowded reports whether the limit is near. Idle producers expire from there on, so that they
// cause no refusal.
func (p *producerLimit) crowded() bool { return p.count.Load() >= p.max-p.max/8 }

// expireIdleProducers makes room for new producers, and returns when to call it again. States that
// were last seen at or before loaded have only been restored from the log.
func (s *Store) expireIdleProducers(loaded time.Time) time.Duration {
	if !s.producerLimit.crowded() {
		return crowdedCheck
	}
	before, nowMs := s.ProducerStates(), s.cfg.Now().UnixMilli()
	// No producer could write while the broker was down, so that time counts only to avoid refusals.
	for _, l := range s.everyLog() {
		l.dropIdleProducers(loaded, nowMs, min(nowMs, l.newestRestoredTimestamp(loaded)))
	}
	for idle := crowdedExpiration - expirationStep; idle >= shortestExpiration && s.producerLimit.crowded(); idle -= expirationStep {
		for _, l := range s.everyLog() {
			l.dropProducers(func(p *producer.Entry) bool { return p.Expired(nowMs, idle.Milliseconds()) })
		}
	}
	if s.producerLimit.reached() {
		for _, l := range s.everyLog() {
			l.dropIdleProducers(loaded, nowMs, nowMs)
		}
	}
	s.log.Warn().Int64("max_producer_states", s.producerLimit.max).Int("expired", max(0, before-s.ProducerStates())).
		Msg("producer states are near their limit, so idle ones expire early; reuse producers or add memory")
	if s.producerLimit.crowded() {
		return crowdedInterval
	}
	return crowdedCheck
}

// dropIdleProducers removes the states that have been idle for crowdedExpiration. For restored
// ones, that is measured from their timestamp up to restoredUntilMs.
func (l *Log) dropIdleProducers(loaded time.Time, nowMs, restoredUntilMs int64) {
	// A restored state has only its client's timestamp, which may be old although the producer is
	// about to retry. The log's latest producers are therefore given time to return.
	idleMs := crowdedExpiration.Milliseconds()
	latest := l.latestProducersFrom(restoredUntilMs - idleMs)
	l.dropProducers(func(p *producer.Entry) bool {
		restoredIdle := isRestored(p, loaded) && 0 <= p.LastTimestamp && p.LastTimestamp <= restoredUntilMs-idleMs && lastOffsetOf(p) < latest
		return p.Expired(nowMs, idleMs) || restoredIdle && p.TxnFirstOffset == producer.NoTxn
	})
}

func isRestored(p *producer.Entry, loaded time.Time) bool { return p.SeenMs <= loaded.UnixMilli() }

// newestRestoredTimestamp estimates when the log was last written before it was loaded.
func (l *Log) newestRestoredTimestamp(loaded time.Time) (newestMs int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range l.producers.ByID {
		if isRestored(p, loaded) {
			newestMs = max(newestMs, p.LastTimestamp)
		}
	}
	return newestMs
}

// latestProducersFrom returns the lowest last offset among the reservedProducers that wrote last,
// and among those with a timestamp after recentMs. Whoever wrote after one of these is recent too.
func (l *Log) latestProducersFrom(recentMs int64) int64 {
	l.mu.Lock()
	offsets, recent := make([]int64, 0, len(l.producers.ByID)), l.leo
	for _, p := range l.producers.ByID {
		offsets = append(offsets, lastOffsetOf(p))
		if p.Count > 0 && p.Batches[p.Count-1].Timestamp > recentMs {
			recent = min(recent, lastOffsetOf(p))
		}
	}
	l.mu.Unlock()
	if len(offsets) <= reservedProducers {
		return -1
	}
	slices.Sort(offsets)
	return min(recent, offsets[len(offsets)-reservedProducers])
}

func lastOffsetOf(p *producer.Entry) int64 {
	if p.Count == 0 {
		return -1
	}
	return p.Batches[p.Count-1].LastOffset
}
