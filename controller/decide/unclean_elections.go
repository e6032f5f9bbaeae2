package decide

import (
	"fmt"
	"slices"

	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// describeUnclean returns the account of an election that may lose records. It returns nil for a broker
// that cannot report its logs, because every crash of such a broker would count as a loss.
func (c candidates) describeUnclean(p *metadata.Partition, leader protocol.NodeID, r rules) []record.UncleanElection {
	if slices.Contains(c.unable, leader) || c.committedNothing(p, r) {
		return nil
	}
	e := record.UncleanElection{
		LeaderEpoch:    p.LeaderEpoch + 1,
		From:           record.UnknownOffset,
		To:             c.reached(),
		TimeMs:         r.timeMs,
		MetadataOffset: r.metadataOffset,
		Reason:         c.reasonForLoss(leader),
	}
	if elected, ok := c.find(leader); ok && !r.tiered {
		e.From = elected.LEO
	}
	return []record.UncleanElection{e}
}

// committedNothing reports whether all logs are empty, and a replica without which nothing could be committed never
// had a log. That is any replica if too few others had a log, or else one of the last members of the ISR.
func (c candidates) committedNothing(p *metadata.Partition, r rules) bool {
	if len(c.pending)+len(c.unable)+len(c.away) > 0 || c.reached() > 0 {
		return false
	}
	uncreated := slices.DeleteFunc(slices.Clone(c.reported), func(one candidate) bool { return !one.State.Has(logreport.NeverCreated) })
	minISR := min(r.minISR, len(p.Replicas)-len(p.AddingReplicas))
	return len(c.reported)-len(uncreated) < minISR || slices.ContainsFunc(uncreated, func(one candidate) bool { return one.Rank < minISR })
}

// reached returns the highest offset that a reported log is known to have reached.
func (c candidates) reached() (offset int64) {
	for _, one := range c.reported {
		offset = max(offset, one.LEO, one.Reached)
	}
	return offset
}

// reasonForLoss tells an operator why a new leader may lack records.
func (c candidates) reasonForLoss(leader protocol.NodeID) string {
	if away := clusterstate.Without(c.away, leader); len(away) > 0 {
		return fmt.Sprintf("broker %d was elected while the replicas on brokers %v, which may have more, were unavailable", leader, away)
	}
	elected, _ := c.find(leader)
	var finding string
	switch state := elected.State; {
	case state.Has(logreport.NewDirectory):
		finding = fmt.Sprintf("broker %d has the new log directory %s", leader, elected.Directory)
	case state.Has(logreport.OldCopy):
		finding = fmt.Sprintf("broker %d has started from an old copy of its log directories", leader)
	case elected.IsSameBoot:
		finding = fmt.Sprintf("after a crash of broker %d, its volume was mounted anew, as for a replaced pod, or had failed a write", leader)
	case state.Has(logreport.Rebooted):
		finding = fmt.Sprintf("the machine of broker %d has lost power or was rebooted after a crash, or its volume has failed", leader)
	case state.Has(logreport.Incomplete):
		finding = fmt.Sprintf("the log of broker %d was missing or cut short", leader)
	default:
		finding = fmt.Sprintf("broker %d was elected from outside the ISR", leader)
	}
	return finding + ", and no replica is known to have had all records"
}

// completeElections returns the record with which a broker adds the first offset or an operator's
// acknowledgement to past elections. The partition need not list them here: after a snapshot of an
// earlier release, only other nodes may know them.
func completeElections(
	img *metadata.Image,
	broker protocol.NodeID,
	t *metadata.Topic,
	p *metadata.Partition,
	elections []logreport.Election,
) (*record.PartitionChange, error) {
	rec := record.NewPartitionChange(t.ID, p.ID)
	for _, e := range elections {
		if e.LeaderEpoch > p.LeaderEpoch {
			return nil, protocol.ErrNotController // the broker has newer metadata
		}
		rec.UncleanElections = append(rec.UncleanElections, record.UncleanElection{
			LeaderEpoch: e.LeaderEpoch, From: e.From, MetadataOffset: img.Offset(), Acknowledged: e.Acknowledged,
		})
		rec.Cause = ofBroker(broker, fmt.Sprintf("leader epoch %d begins at offset %d", e.LeaderEpoch, e.From))
		if e.Acknowledged {
			rec.Cause = fmt.Sprintf("an operator has acknowledged the loss of leader epoch %d", e.LeaderEpoch)
		}
	}
	return rec, nil
}
