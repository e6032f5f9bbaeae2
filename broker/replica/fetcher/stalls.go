package fetcher

import (
	"cmp"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/protocol"
)

const (
	// stallAfter is how long a partition must keep failing to count as stalled. Shorter
	// failures are normal while a leader change reaches all brokers.
	stallAfter = 5 * time.Second
	// warnInterval is the time between two warnings about the same failure.
	warnInterval = time.Minute

	reasonConnection = "NETWORK_EXCEPTION"
)

// failure is a run of consecutive errors. Its zero value means none.
type failure struct {
	since, warned time.Time
	reason        string
}

func (f *failure) stalled() bool { return f.reason != "" && time.Since(f.since) >= stallAfter }

// Stall is a follower replica that keeps failing to replicate.
type Stall struct {
	protocol.TopicPartition
	// Reason is the name of a Kafka error code. The log has the details.
	Reason string
}

// Stalls returns the replicas that have failed to replicate for at least five seconds.
func (p *Pool) Stalls() []Stall {
	p.mu.Lock()
	defer p.mu.Unlock()
	var stalls []Stall
	for _, f := range p.fetchers {
		f.mu.Lock()
		for _, e := range f.entries {
			if f.failure.stalled() || e.failure.stalled() {
				stalls = append(stalls, Stall{e.partition.TopicPartition(), cmp.Or(f.failure.reason, e.failure.reason)})
			}
		}
		f.mu.Unlock()
	}
	return stalls
}

// noteFailure records an error, and reports whether to log it: once the errors have
// lasted for grace, and then every warnInterval.
func (f *fetcher) noteFailure(run *failure, reason string, grace time.Duration) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	if run.reason == "" {
		run.since = now
	}
	run.reason = reason
	if now.Sub(run.since) < grace || now.Sub(run.warned) < warnInterval {
		return false
	}
	run.warned = now
	return true
}

func (f *fetcher) clearFailure(run *failure) {
	if run.reason != "" {
		f.mu.Lock()
		defer f.mu.Unlock()
		*run = failure{}
	}
}

// failed puts a partition into backoff, and reports it if it keeps failing.
func (f *fetcher) failed(w target, err error) {
	f.backOff(w.entry)
	code := protocol.CodeOf(err)
	level, grace := zerolog.WarnLevel, stallAfter
	if protocol.IsBug(err) || code == protocol.ErrCorruptMessage {
		level, grace = zerolog.ErrorLevel, 0
	}
	if !f.noteFailure(&w.failure, code.Error(), grace) {
		level = zerolog.DebugLevel
	}
	tp := w.partition.TopicPartition()
	f.log.WithLevel(level).Err(err).Str("topic", tp.Topic).Int32("partition", tp.Partition).Int64("offset", w.at.Offset).
		Msg("cannot replicate partition, retrying")

	switch code {
	case protocol.ErrNotLeaderForPartition, protocol.ErrUnknownTopicOrPartition, protocol.ErrUnknownTopicID,
		protocol.ErrInconsistentTopicID, protocol.ErrUnknownLeaderEpoch, protocol.ErrFencedLeaderEpoch:
		// The address may have led to another broker, one too old to check its identity.
		f.misrouted = f.misrouted || (w.failure.stalled() && time.Since(f.connected) >= stallAfter)
	}
}

// recovered ends a partition's run of errors.
func (f *fetcher) recovered(w target) {
	if !w.failure.warned.IsZero() {
		tp := w.partition.TopicPartition()
		f.log.Info().Str("topic", tp.Topic).Int32("partition", tp.Partition).Msg("replication resumed")
	}
	f.clearFailure(&w.failure)
}
