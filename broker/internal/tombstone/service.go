package tombstone

import (
	"cmp"
	"context"
	"iter"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// Log is the log of a compacted replica. *storage.Log implements it.
type Log interface {
	CompactionState() storage.CompactionState
	PermitRemoval(offset int64, expiredAt time.Time)
	PermitEarlyRemoval(offset int64, expiredAt time.Time)
}

// Replica is an online replica of a compacted topic on this broker, as one poll sees it.
type Replica struct {
	protocol.TopicPartition
	TopicID    protocol.UUID
	Log        Log
	Assignment *metadata.Partition
	// Respond returns the report that another broker would get for a query.
	Respond func(query Report) Report
}

// Config configures Service.Run.
type Config struct {
	// Node is this broker.
	Node     protocol.NodeID
	Replicas iter.Seq[Replica]
	Poller   *peer.Poller
	Request  peer.RequestFunc
	// Interval returns the time between two polls.
	Interval func() time.Duration
}

// Service permits the removals on one broker. The zero value is ready.
type Service struct {
	holds atomic.Pointer[[]Hold]
}

// Holds returns what held back removals at the last poll. The caller must not modify the result.
func (s *Service) Holds() []Hold {
	if holds := s.holds.Load(); holds != nil {
		return *holds
	}
	return nil
}

// Run permits the removal of tombstones and markers as it becomes safe, until ctx ends.
func (s *Service) Run(ctx context.Context, cfg Config) error {
	var pending map[Log]*removal
	for wait.Sleep(ctx, cfg.Interval()) {
		pending = pendingRemovals(cfg.Replicas, pending)
		began := time.Now()
		poll(ctx, cfg, pending)
		var holds []Hold
		for log, r := range pending {
			holds = append(holds, r.evaluate(began)...)
			if r.isConfirmed() {
				r.permit()
				delete(pending, log)
			}
		}
		s.holds.Store(&holds)
	}
	return nil
}

// pendingRemovals returns the logs that need a permit, ready for a poll.
func pendingRemovals(replicas iter.Seq[Replica], earlier map[Log]*removal) map[Log]*removal {
	pending := map[Log]*removal{}
	for replica := range replicas {
		state := replica.Log.CompactionState()
		if !state.NeedsPermit && !state.NeedsEarlyPermit {
			continue
		}
		r := cmp.Or(earlier[replica.Log], &removal{since: time.Now()})
		r.Replica, r.reports = replica, map[protocol.NodeID]*Report{}
		pending[replica.Log] = r
	}
	return pending
}

// poll collects the reports of all replicas, with one request for each other broker.
func poll(ctx context.Context, cfg Config, pending map[Log]*removal) {
	byName := map[protocol.TopicPartition]*removal{}
	queries := peer.Queries{}
	for _, r := range pending {
		byName[r.TopicPartition] = r
		var question kmsg.Tags
		r.query().AddTo(&question)
		for _, id := range r.Assignment.Replicas {
			if id != cfg.Node {
				queries.Add(id, r.TopicPartition, question)
			}
		}
		r.reports[cfg.Node] = new(r.Respond(r.query()))
	}
	cfg.Poller.Ask(ctx, cfg.Request, queries, func(id protocol.NodeID, tp protocol.TopicPartition, tags *kmsg.Tags) {
		r := byName[tp]
		if r == nil {
			return
		}
		r.reports[id] = nil
		if report, ok := ReportOf(tags); ok {
			r.reports[id] = &report
		}
	})
}
