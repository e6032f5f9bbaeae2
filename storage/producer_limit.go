package storage

import (
	"maps"
	"sync/atomic"
	"time"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

const (
	// reservedProducers is how many producers a partition accepts even at the node's
	// limit, so that a client that uses up the limit does not lock others out of
	// their partitions.
	reservedProducers = 16
	// crowdedExpiration replaces producer.id.expiration.ms near the limit. It is far above
	// the default delivery.timeout.ms, after which a producer no longer retries a batch.
	crowdedExpiration = 15 * time.Minute
	// While that makes too little room, the expiration falls by expirationStep to shortestExpiration,
	// which is the longest default delivery timeout of the common clients, that of librdkafka.
	shortestExpiration, expirationStep = 5 * time.Minute, 2 * time.Minute
	// crowdedInterval is the pause after an expiry that has not made enough room.
	crowdedInterval = 30 * time.Second
)

// producerLimit counts the producer states of all logs of a node. Only leaders refuse
// new producers: a follower must copy whatever its leader has accepted.
type producerLimit struct {
	max   int64
	count atomic.Int64
}

func (p *producerLimit) reached() bool { return p.count.Load() >= p.max }

// admits reports whether a partition that has some producers may take another.
//
// Beyond the limit, an eighth more is left for the partitions with few producers, so that those which fill the limit
// do not lock out an application that restarts. The less of that room is free, the fewer producers a partition may
// have, so the partitions with the fewest are the last to be refused.
func (p *producerLimit) admits(producers int) bool {
	if p == nil || producers < reservedProducers {
		return true
	}
	excess := p.count.Load() - p.max
	return excess < 0 || int64(producers) < (p.max/8-excess)/32
}

// ProducerStates returns the number of pairs of producer ID and partition in memory.
func (s *Store) ProducerStates() int { return int(s.producerLimit.count.Load()) }

// ProducerStates returns the log's part of Store.ProducerStates.
func (l *Log) ProducerStates() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.countedProducers
}

// admitProducerLocked checks a client's batch whose producer may be unknown to the log.
func (l *Log) admitProducerLocked(b batch.Batch) error {
	id := b.ProducerID()
	if l.producers.ByID[id] != nil {
		return nil
	}
	_, deferred := l.producers.Deferrals[id]
	if counted := deferred || l.producers.Verifications[id] != nil; !counted {
		if err := l.checkProducerLimitLocked(); err != nil {
			return err
		}
	}
	// In a log that has had records, the producer's state may simply have expired.
	if b.BaseOffset() > 0 && !deferred {
		return nil
	}
	defer l.countProducersLocked()
	if l.producers.DeferFirstBatch(b, l.now()) {
		// Every client retries after this code, and none takes it for lost records.
		return protocol.Errorf(protocol.ErrNotEnoughReplicas,
			"the first batch of producer %d in a new partition has sequence %d; retry from the oldest unacknowledged batch", id, b.BaseSequence())
	}
	return nil
}

// checkProducerLimitLocked returns an error if the log cannot take another producer.
func (l *Log) checkProducerLimitLocked() error {
	if limit := l.opts.producerLimit; !limit.admits(l.countedProducers) {
		return protocol.Errorf(protocol.ErrThrottlingQuotaExceeded,
			"the broker has reached its limit of %d producer states; reuse producers or give the broker more memory", limit.max)
	}
	return nil
}

// countProducersLocked updates the node's count after the log's producers have changed.
func (l *Log) countProducersLocked() {
	n := len(l.producers.ByID) + len(l.producers.Verifications) + len(l.producers.Deferrals)
	if l.closed {
		n = 0
	}
	if limit := l.opts.producerLimit; limit != nil && n != l.countedProducers {
		limit.count.Add(int64(n - l.countedProducers))
		l.countedProducers = n
	}
}

// dropProducers removes the states for which drop, called under mu, returns true.
func (l *Log) dropProducers(drop func(*producer.Entry) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	before := len(l.producers.ByID)
	maps.DeleteFunc(l.producers.ByID, func(_ int64, p *producer.Entry) bool { return drop(p) })
	if len(l.producers.ByID) < before/2 {
		l.producers.ByID = maps.Collect(maps.All(l.producers.ByID)) // a map never shrinks
	}
	l.producers.ExpireVerifications(l.now().Add(-verificationExpiration))
	l.producers.ExpireDeferrals(l.now().Add(-verificationExpiration))
	l.countProducersLocked()
}
