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
		hasOldTimestamp := 0 <= p.LastTimestamp && p.LastTimestamp <= restoredUntilMs-idleMs
		restoredIdle := isRestored(p, loaded) && hasOldTimestamp && lastOffsetOf(p) < latest
		return p.Expired(nowMs, idleMs) || (restoredIdle && p.TxnFirstOffset == producer.NoTxn)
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

// sparedProducers is how many of a log's latest producers a replay keeps whatever their timestamps
// are, unless memory is short.
const sparedProducers = 1024

// expireReplayedLocked removes the producers that a replay has revived although the log had forgotten them.
// Only their own timestamps tell when they wrote, so it keeps every producer that wrote after a recent
// one, and every producer that the running log still knows.
func (l *Log) expireReplayedLocked(state *producer.State, replayedFrom int64) {
	limit, now, n := l.opts.producerLimit, l.now(), int64(len(state.ByID))
	crowded := limit.count.Load()-int64(l.countedProducers)+n >= limit.max
	spared := int64(sparedProducers)
	if crowded {
		spared = reservedProducers
	}
	if n <= spared {
		return
	}
	offsets, newestMs := make([]int64, 0, n), int64(0)
	for _, e := range state.ByID {
		offsets = append(offsets, lastOffsetOf(e))
		newestMs = max(newestMs, e.LastTimestamp)
	}
	slices.Sort(offsets)
	recentMs := now.UnixMilli() - l.cfg.ProducerIDExpirationMs
	if crowded || n > limit.max/replayShare {
		recentMs = max(recentMs, min(now.UnixMilli(), newestMs)-crowdedExpiration.Milliseconds())
	}
	keptFrom := offsets[n-spared]
	for _, e := range state.ByID {
		if e.LastTimestamp > recentMs && lastOffsetOf(e) >= replayedFrom {
			keptFrom = min(keptFrom, lastOffsetOf(e))
		}
	}
	// A follower copies producers beyond its limit, so only a multiple of it shows that they were forgotten.
	if n/2 > max(limit.max, sparedProducers) {
		keptFrom = max(keptFrom, offsets[n/2])
	}
	kept := make(map[int64]*producer.Entry) // a map never shrinks
	for id, e := range state.ByID {
		idle := replayedFrom <= lastOffsetOf(e) && lastOffsetOf(e) < keptFrom
		if e.Count == 0 { // its timestamp is that of a marker, which a broker has set
			idle = e.LastTimestamp <= recentMs
		}
		if !idle || l.producers.ByID[id] != nil || e.TxnFirstOffset != producer.NoTxn {
			kept[id] = e
		}
	}
	state.ByID = kept
}

// replayShare is the part of the limit, as its denominator, from which one replay counts as crowded.
// That many logs may be opened at once, and are not counted until then.
const replayShare = 16
