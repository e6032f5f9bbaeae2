package mirror

import (
	"context"
	"maps"
	"slices"
	"time"
)

const (
	// probeInterval is the least time between two probes, and the time between two checks of the routes.
	probeInterval = 3 * time.Second
	// rereadPerPartition bounds the cost of both. They read the list of brokers each time, and also the leaders
	// of up to 150 partitions, but those of 10,000 only every 200 s.
	rereadPerPartition = 20 * time.Millisecond
)

// rereadDelay returns how long a periodic check waits before it requests these topics again.
func (c cluster) rereadDelay() (delay time.Duration) {
	for _, t := range c.topics {
		delay += time.Duration(len(t.Partitions)) * rereadPerPartition
	}
	return delay
}

// prober asks the brokers other than the seed for their metadata, in turn, to find out whether the seed is stale.
// A probe has its own goroutine and connections, so an unreachable broker delays only the next probe.
type prober struct {
	// source belongs to the probe's goroutine while result is not nil.
	source *source
	// result has size 1. It is closed without a value if the probe fails.
	result chan brokerMetadata
	cancel context.CancelFunc

	turn int
	// nextAt is when the next probe is due, and topicsAt when one that includes the topics is.
	nextAt, topicsAt time.Time
}

// maybeProbe starts a probe if one is due.
func (s *source) maybeProbe(ctx context.Context, bootstrap []string) {
	p, now := &s.prober, time.Now()
	if p.result != nil || now.Before(p.nextAt) || s.origin == "" {
		return
	}
	others := slices.AppendSeq(slices.Clone(bootstrap), maps.Values(s.brokers))
	slices.Sort(others)
	others = slices.DeleteFunc(slices.Compact(others), func(address string) bool { return address == s.origin })
	if len(others) == 0 {
		return
	}
	names := []string{}
	if !now.Before(p.topicsAt) {
		names = slices.AppendSeq(names, maps.Keys(s.epochs))
		slices.Sort(names)
	}
	if p.source == nil {
		p.source = newSource(s.mirror)
	}
	p.source.disconnectExcept(others)
	address, result := others[p.turn%len(others)], make(chan brokerMetadata, 1)
	ctx, cancel := context.WithCancel(ctx)
	p.turn++
	p.result, p.cancel, p.nextAt = result, cancel, now.Add(probeInterval)
	go func() {
		defer close(result)
		defer cancel()
		if got, err := p.source.describeAt(ctx, address, names); err == nil {
			result <- got
		}
	}()
}

// applyProbe replaces the seed if a finished probe has found a broker with newer metadata.
func (s *source) applyProbe(ctx context.Context, bootstrap []string) {
	got, ok := s.prober.takeResult()
	if !ok || !s.isNewer(got) {
		return
	}
	s.version++
	// The seed may have the same news by now. If it cannot be asked, the probe's result is the best there is.
	_, _ = s.describeAtAny(ctx, bootstrap, got.requested)
	if s.isNewer(got) {
		s.log.Info().Str("from", s.origin).Str("to", got.address).Msg("a broker of the source has outdated metadata; using another")
		s.learn(got)
	}
}

// takeResult returns the response of a probe that has succeeded. It does not wait.
func (p *prober) takeResult() (got brokerMetadata, ok bool) {
	select {
	case got, ok = <-p.result:
		p.result = nil
	default:
	}
	if len(got.requested) > 0 {
		startedAt := p.nextAt.Add(-probeInterval)
		p.topicsAt = startedAt.Add(got.rereadDelay())
	}
	return got, ok
}

// close ends a running probe, and closes the connections.
func (p *prober) close() {
	if p.result != nil {
		p.cancel()
		for range p.result {
		}
	}
	if p.source != nil {
		p.source.close()
	}
	*p = prober{}
}
