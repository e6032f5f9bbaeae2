package replica

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// A replica removes an expired tombstone or transaction marker only after every assigned
// replica has compacted away what it deletes or ends. Having the tombstone would not be
// enough: a new replica could copy the old value from one leader, and continue with
// another that has removed the tombstone.
//
// Each replica finds that out for itself, and only while it has something to remove. It
// takes the furthest compacted offset of all replicas as its target, asks them to reach it,
// and polls. Nothing is stored, so a restart merely starts over.

// RemovalConfig configures RunRemovals.
type RemovalConfig struct {
	// Request sends a request to another broker.
	Request func(ctx context.Context, broker protocol.NodeID, req kmsg.Request) (kmsg.Response, error)
	// Interval returns the time between two polls.
	Interval func() time.Duration
}

// HoldReason says why a replica holds back a removal.
type HoldReason string

// The reasons, as metrics show them.
const (
	HoldUnavailable  HoldReason = "unavailable"
	HoldNotCompacted HoldReason = "not_compacted"
	// HoldOutOfSync is for Kafka and earlier releases, which do not report their
	// compaction. They hold nothing back while they are in the ISR.
	HoldOutOfSync HoldReason = "out_of_sync"
)

// RemovalHold is a replica for which expired tombstones or markers wait on this broker.
type RemovalHold struct {
	protocol.TopicPartition
	Replica protocol.NodeID
	Reason  HoldReason
	Since   time.Time
}

const (
	// confirmations is how many polls in a row must find all replicas at the target. One
	// poll is not atomic: a replica could lose its disk after its response, and copy old
	// values from one that responds later.
	confirmations = 2
	pollTimeout   = 10 * time.Second
)

// removal is one local replica's wait for the others.
type removal struct {
	partition *Partition
	log       *storage.Log
	since     time.Time

	target    int64
	targetAt  time.Time // zero until all replicas have responded
	confirmed int

	// These belong to the current poll. A replica that responds without a report has a nil entry.
	assignment *metadata.Partition
	reports    map[protocol.NodeID]*compactionReport
}

// RemovalHolds returns what held back removals at the last poll.
func (m *Manager) RemovalHolds() []RemovalHold {
	if holds := m.removalHolds.Load(); holds != nil {
		return *holds
	}
	return nil
}

// RunRemovals permits the removal of tombstones and markers as it becomes safe, until ctx ends.
func (m *Manager) RunRemovals(ctx context.Context, cfg RemovalConfig) error {
	var pending map[*storage.Log]*removal
	for wait.Sleep(ctx, cfg.Interval()) {
		pending = m.pendingRemovals(pending)
		began := time.Now()
		m.pollReplicas(ctx, cfg, pending)
		var holds []RemovalHold
		for log, r := range pending {
			if holds = append(holds, r.evaluate(began)...); r.confirmed >= min(confirmations, len(r.assignment.Replicas)) {
				log.PermitRemoval(r.target, r.targetAt)
				delete(pending, log)
			}
		}
		m.removalHolds.Store(&holds)
	}
	return nil
}

// pendingRemovals returns the logs that need a permit, ready for a poll.
func (m *Manager) pendingRemovals(earlier map[*storage.Log]*removal) map[*storage.Log]*removal {
	img, pending := m.image.Load(), map[*storage.Log]*removal{}
	for p := range m.Partitions() {
		p.mu.Lock()
		log := p.compactedLogLocked()
		p.mu.Unlock()
		if log == nil || !log.CompactionState().NeedsPermit {
			continue
		}
		r := cmp.Or(earlier[log], &removal{partition: p, log: log, since: time.Now()})
		if assignment, ok := img.Partition(p.tp); ok {
			r.assignment, r.reports = assignment, map[protocol.NodeID]*compactionReport{}
			pending[log] = r
		}
	}
	return pending
}

func (r *removal) request() compactionReport {
	return compactionReport{topicID: r.partition.topicID, epoch: r.assignment.PartitionEpoch, offset: r.target}
}

// pollReplicas collects the reports, with one request for each broker.
func (m *Manager) pollReplicas(ctx context.Context, cfg RemovalConfig, pending map[*storage.Log]*removal) {
	byName := map[protocol.TopicPartition]*removal{}
	requests := map[protocol.NodeID][]kmsg.ListOffsetsRequestTopic{}
	for _, r := range pending {
		tp := r.partition.tp
		byName[tp] = r
		p := kmsg.ListOffsetsRequestTopicPartition{Partition: tp.Partition, CurrentLeaderEpoch: -1, Timestamp: EarliestTimestamp}
		r.request().addTo(&p.UnknownTags)
		for _, id := range r.assignment.Replicas {
			requests[id] = append(requests[id], kmsg.ListOffsetsRequestTopic{Topic: tp.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}})
		}
		r.reports[m.cfg.Node] = new(r.partition.reportCompaction(r.request()))
	}
	delete(requests, m.cfg.Node)
	m.askReplicas(ctx, cfg.Request, requests, func(id protocol.NodeID, tp protocol.TopicPartition, tags *kmsg.Tags) {
		r := byName[tp]
		if r == nil {
			return
		}
		r.reports[id] = nil
		if report, ok := compactionReportOf(tags); ok {
			r.reports[id] = &report
		}
	})
}

// askReplicas sends a ListOffsets request to each broker, and waits for all of them. It calls
// responded, one call at a time, with the tagged fields of each partition that has no error.
func (m *Manager) askReplicas(ctx context.Context, send func(context.Context, protocol.NodeID, kmsg.Request) (kmsg.Response, error),
	requests map[protocol.NodeID][]kmsg.ListOffsetsRequestTopic, responded func(protocol.NodeID, protocol.TopicPartition, *kmsg.Tags),
) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	var mu sync.Mutex // serializes responded
	var polls sync.WaitGroup
	for id, topics := range requests {
		polls.Go(func() {
			resp, err := send(ctx, id, &kmsg.ListOffsetsRequest{ReplicaID: protocol.DebuggingReplica, Topics: topics, TimeoutMillis: int32(pollTimeout.Milliseconds())})
			if err != nil {
				m.log.Debug().Err(err).Int32("replica", int32(id)).Msg("cannot ask a replica about its log")
				return
			}
			mu.Lock()
			defer mu.Unlock()
			for _, t := range resp.(*kmsg.ListOffsetsResponse).Topics {
				for _, p := range t.Partitions {
					m.denials.Check(m.log, kmsg.ListOffsets, protocol.Error(p.ErrorCode))
					if p.ErrorCode == 0 {
						responded(id, protocol.TopicPartition{Topic: t.Topic, Partition: p.Partition}, &p.UnknownTags)
					}
				}
			}
		})
	}
	polls.Wait()
}

// evaluate processes a poll that began at the given time, and returns the replicas that hold back
// the removal.
func (r *removal) evaluate(began time.Time) (holds []RemovalHold) {
	hold := func(id protocol.NodeID, reason HoldReason) {
		holds = append(holds, RemovalHold{r.partition.tp, id, reason, r.since})
	}
	furthest := r.log.CompactionState().FirstDirtyOffset
	for _, id := range r.assignment.Replicas {
		switch report, responded := r.reports[id]; {
		case !responded:
			hold(id, HoldUnavailable)
		case report == nil:
			if !slices.Contains(r.assignment.ISR, id) {
				hold(id, HoldOutOfSync)
			}
		case report.topicID != r.partition.topicID || report.epoch > r.assignment.PartitionEpoch:
			hold(id, HoldUnavailable) // it may serve a replica that this broker has not heard of
		default:
			furthest = max(furthest, report.offset)
		}
	}
	if len(holds) == 0 {
		// A truncation can put the target out of reach.
		if r.targetAt.IsZero() || furthest < r.target {
			r.target, r.targetAt, r.confirmed = furthest, began, 0
		}
		for _, id := range r.assignment.Replicas {
			if report := r.reports[id]; report != nil && report.offset < r.target {
				hold(id, HoldNotCompacted)
			}
		}
	}
	if r.confirmed++; len(holds) > 0 {
		r.confirmed = 0
	}
	return holds
}
