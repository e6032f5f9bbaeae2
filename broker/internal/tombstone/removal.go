package tombstone

import (
	"slices"
	"time"

	"github.com/klamm/klamm/protocol"
)

// Reason says why a replica holds back a removal.
type Reason string

// The reasons, as metrics show them.
const (
	Unavailable  Reason = "unavailable"
	NotCompacted Reason = "not_compacted"
	// OutOfSync is for Kafka and earlier releases, which do not report their compaction. They hold
	// nothing back while they are in the ISR.
	OutOfSync Reason = "out_of_sync"
)

// Hold is a replica for which expired tombstones or markers wait on this broker.
type Hold struct {
	protocol.TopicPartition
	Replica protocol.NodeID
	Reason  Reason
	Since   time.Time
}

// confirmations is how many polls in a row must find all replicas at the target. One poll is not
// atomic: a replica could lose its disk after its response, and copy old values from one that
// responds later.
const confirmations = 2

// removal is one local replica's wait for the others.
type removal struct {
	since time.Time

	target    int64
	targetAt  time.Time // zero until all replicas have responded
	confirmed int
	// unreported is set once a replica has responded without a report.
	unreported bool

	// These belong to the current poll. A replica that responds without a report has a nil entry.
	Replica
	reports map[protocol.NodeID]*Report
}

func (r *removal) query() Report {
	return Report{TopicID: r.TopicID, Epoch: r.Assignment.PartitionEpoch, Offset: r.target}
}

func (r *removal) isConfirmed() bool {
	return r.confirmed >= min(confirmations, len(r.Assignment.Replicas))
}

// permit gives the log the permit that the polls justify. A replica without a report may still have the
// records of any marker, so only delete.retention.ms protects it.
func (r *removal) permit() {
	switch {
	case !r.unreported:
		r.Log.PermitEarlyRemoval(r.target, r.targetAt)
	case r.Log.CompactionState().NeedsPermit:
		r.Log.PermitRemoval(r.target, r.targetAt)
	}
}

// evaluate processes a poll that began at the given time, and returns the replicas that hold back
// the removal.
func (r *removal) evaluate(began time.Time) (holds []Hold) {
	hold := func(id protocol.NodeID, reason Reason) {
		holds = append(holds, Hold{r.TopicPartition, id, reason, r.since})
	}
	furthest := r.Log.CompactionState().FirstDirtyOffset
	for _, id := range r.Assignment.Replicas {
		switch report, responded := r.reports[id]; {
		case !responded:
			hold(id, Unavailable)
		case report == nil:
			r.unreported = true
			if !slices.Contains(r.Assignment.ISR, id) {
				hold(id, OutOfSync)
			}
		case report.TopicID != r.TopicID || report.Epoch > r.Assignment.PartitionEpoch:
			hold(id, Unavailable) // it may serve a replica that this broker has not heard of
		default:
			furthest = max(furthest, report.Offset)
		}
	}
	if len(holds) == 0 {
		// A truncation can put the target out of reach.
		if r.targetAt.IsZero() || furthest < r.target {
			r.target, r.targetAt, r.confirmed = furthest, began, 0
		}
		for _, id := range r.Assignment.Replicas {
			if report := r.reports[id]; report != nil && report.Offset < r.target {
				hold(id, NotCompacted)
			}
		}
	}
	r.confirmed++
	if len(holds) > 0 {
		r.confirmed = 0
	}
	return holds
}
