package decide

import (
	"fmt"
	"slices"

	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// When no running replica is known to be complete, the controller compares the logs that the
// brokers report, and elects the one with the highest last leader epoch and log end offset
// (KIP-966's unclean recovery). Unless a report proves that a log has all committed records, it waits
// for every replica, because after a power loss even one that had left the ISR may hold the only copy.

// election is the result of an election.
type election struct {
	leader protocol.NodeID // NoNode if no replica can be elected
	// lossy is set if the leader may lack committed records.
	lossy bool
	// cause is empty for an election from the ISR or ELR.
	cause string
	// directory is where the leader has reported its log, or zero.
	directory protocol.UUID
}

var noElection = election{leader: protocol.NoNode}

// candidate is a running replica that has reported its log.
type candidate struct {
	id protocol.NodeID
	logreport.Claim
	waited bool
	// proven is Complete, if that can be trusted. Without ELR, min.insync.replicas can change unnoticed,
	// so only the last member of the ISR is proof.
	proven bool
}

// candidates sorts the replicas of a partition by what is known of their logs.
type candidates struct {
	reported []candidate
	// pending replicas are running and will report soon. unable replicas are running but cannot
	// report. away replicas are down, or their logs are offline.
	pending, unable, away []protocol.NodeID
}

func candidatesOf(topic protocol.UUID, p *metadata.Partition, want target, r rules) (c candidates) {
	for _, id := range want.replicas {
		logs := r.logsOf(id)
		switch {
		case !r.mayLead(id, protocol.UnassignedDir):
			c.away = append(c.away, id)
		case logs == nil:
			c.pending = append(c.pending, id)
		case logs.latest == nil && r.mayLead(id, want.directory(p, id)):
			c.unable = append(c.unable, id)
		case logs.latest == nil:
			c.away = append(c.away, id)
		default:
			l, ok := logs.logs[partitionID{topic, p.ID}]
			switch {
			case ok && l.State.Has(logreport.Offline): // it does not follow the leader epoch
				c.away = append(c.away, id)
			case !ok || !leaderless(p) || l.LeaderEpoch != p.LeaderEpoch:
				c.pending = append(c.pending, id)
			case !r.mayLead(id, l.Directory):
				c.away = append(c.away, id)
			default:
				c.reported = append(c.reported, newCandidate(p, id, l, logs.waited, r))
			}
		}
	}
	return c
}

func newCandidate(p *metadata.Partition, id protocol.NodeID, l logreport.Log, waited bool, r rules) candidate {
	rank, hadAll := p.ISRRank(id, r.minISR)
	standing := logreport.StandingOf(l.State, rank, hadAll, slices.Contains(p.ELR, id))
	return candidate{id, logreport.Claim{Log: l, Standing: standing}, waited, standing.Complete && (r.elr || rank == 0)}
}

func (c candidates) find(id protocol.NodeID) (candidate, bool) {
	if i := slices.IndexFunc(c.reported, func(one candidate) bool { return one.id == id }); i >= 0 {
		return c.reported[i], true
	}
	return candidate{}, false
}

// best returns the most complete of the reported replicas, of which there must be one. Among
// equals it prefers the last leader, and then the order of the assignment.
func (c candidates) best(lastLeader protocol.NodeID) candidate {
	usable := slices.DeleteFunc(slices.Clone(c.reported), c.hasUncommittedDamage)
	remaining := slices.DeleteFunc(slices.Clone(usable), func(one candidate) bool {
		return slices.ContainsFunc(usable, func(later candidate) bool { return one.YieldsTo(later.Claim) })
	})
	best := remaining[0]
	for _, other := range remaining[1:] {
		if order := other.Compare(best.Log); order > 0 || (order == 0 && other.id == lastLeader) {
			best = other
		}
	}
	return best
}

// lacksRepair reports whether a replica has damage that no other reported replica can repair. As the
// leader it would stop its followers there.
func (c candidates) lacksRepair(damaged candidate) bool {
	return damaged.DamageEnd > 0 && !slices.ContainsFunc(c.reported, func(other candidate) bool {
		return other.id != damaged.id && other.CanRepair(damaged.Log)
	})
}

// hasUncommittedDamage reports whether a replica's damage lies beyond the end of an intact replica that
// has all committed records. That replica can lead instead, and no committed record is lost.
func (c candidates) hasUncommittedDamage(damaged candidate) bool {
	// If no replica can repair the damage, none has all of the damaged records.
	return c.lacksRepair(damaged) && slices.ContainsFunc(c.reported, func(other candidate) bool {
		claimsCommittedRecords := other.proven && !other.State.Has(logreport.Damaged)
		// A replica that was restored from an old copy of its disk makes that claim too, but ends too early.
		return claimsCommittedRecords && other.LEO >= damaged.HighWatermark
	})
}

// contested reports whether the election of best may truncate committed records on another replica.
//
// Each broker reports only the last two epochs of its log. If those do not show whether records would be overwritten,
// the controller elects the complete replica, unless the other's high watermark is beyond that replica's log end.
func (c candidates) contested(best candidate) bool {
	return slices.ContainsFunc(c.reported, func(other candidate) bool {
		if other.Rank < best.Rank {
			return best.Overwrites(other.Log) || (other.Complete && best.MayOverwrite(other.Log))
		}
		// If other only extends best, then best may be a restored copy that seems whole.
		return other.MayOverwrite(best.Log) && !other.Overwrites(best.Log)
	})
}

// hasAllCommitted reports whether best has every committed record, whatever the replicas that are away
// have, and those have had their time to return.
func (c candidates) hasAllCommitted(best candidate) bool {
	if c.contested(best) || best.State.Has(logreport.Damaged) {
		return false
	}
	return slices.ContainsFunc(c.reported, func(witness candidate) bool {
		// A higher offset elsewhere that was committed or synced shows that the witness may be a restored copy.
		disproven := slices.ContainsFunc(c.reported, func(other candidate) bool {
			return other.HighWatermark > witness.LEO || other.Reached > best.LEO
		})
		return witness.proven && witness.waited && witness.State.Has(logreport.Whole) && !disproven
	})
}

// elect returns the election of a reported replica.
func (c candidate) elect(rule string, lossy bool) election {
	return election{c.id, lossy, fmt.Sprintf("%s: broker %d: %s", rule, c.id, describeLog(c.Log)), c.Directory}
}

// recoverLeader elects a leader for a partition whose ISR and ELR have no member that may lead.
func recoverLeader(topic protocol.UUID, p *metadata.Partition, want target, elr []protocol.NodeID, r rules) election {
	c := candidatesOf(topic, p, want, r)
	lastLeader := protocol.NoNode
	if r.elr && len(p.LastKnownELR) == 1 {
		lastLeader = p.LastKnownELR[0]
	}
	if r.chosen != nil {
		return c.electChosen(*r.chosen)
	}
	if len(want.isr) == 0 && leaderless(p) {
		if e := c.electComplete(lastLeader, elr, r); e.leader != protocol.NoNode {
			return e
		}
	}
	if r.unclean {
		return c.electUnclean(p, want, lastLeader, r)
	}
	return noElection
}

// electComplete elects a replica if, according to the reports, no other can have more records.
func (c candidates) electComplete(lastLeader protocol.NodeID, elr []protocol.NodeID, r rules) election {
	if len(elr) == 0 && slices.Contains(c.unable, lastLeader) {
		// Kafka elects the last known leader even if it is fenced; klamm waits for it.
		return election{leader: lastLeader, lossy: true, cause: lastKnownElection}
	}
	missing := len(c.pending) + len(c.unable) + len(c.away)
	if len(c.reported) == 0 {
		if missing == 1 && len(c.unable) == 1 {
			return election{leader: c.unable[0], lossy: true, cause: onlyReplicaElection}
		}
		return noElection
	}
	best := c.best(lastLeader)
	last, lastReported := c.find(lastLeader)
	lastIsWhole := lastReported && last.State.Has(logreport.Whole)
	// A longer log elsewhere disproves that the last leader's is whole.
	lossless := lastIsWhole && last.End.Compare(best.End) >= 0
	anyComplete := slices.ContainsFunc(c.reported, func(one candidate) bool { return one.proven })
	switch {
	case missing == 0:
		return best.elect(recoveryElection, (!lossless && !anyComplete) || c.contested(best))
	case lastIsWhole && last.waited && best.id == lastLeader && r.elr && r.minISR > 1 && c.lacksRepair(last):
		return noElection // it could commit nothing, and a replica that is away may replace it without a loss
	case lastIsWhole && last.waited:
		// In flush mode, a follower can have synced records that the leader had not yet.
		return best.elect(recoveryElection, (!lossless && !c.hasAllCommitted(best)) || c.contested(best))
	case len(c.pending)+len(c.unable) == 0 && c.hasAllCommitted(best):
		return best.elect(recoveryElection, false)
	case len(c.unable) == 0 || len(c.pending) > 0 || len(elr) > 0:
		return noElection
	case lastReported && !last.State.Has(logreport.Incomplete), !r.elr && !best.State.Has(logreport.Incomplete):
		// Waiting for a report that cannot come would stop a cluster of mixed versions.
		return best.elect(lastKnownElection, !lossless)
	}
	return noElection
}

// electUnclean elects the best of the running replicas, although one that is down may have more
// records.
func (c candidates) electUnclean(p *metadata.Partition, want target, lastLeader protocol.NodeID, r rules) election {
	onlySuccessor := !leaderless(p) && len(c.pending) == 1
	if r.immediately || len(c.unable) > 0 || onlySuccessor {
		// Without all reports, the order of the assignment decides, as in Kafka.
		for _, id := range want.replicas {
			one, reported := c.find(id)
			switch {
			case reported && !one.State.Has(logreport.Incomplete):
				return c.best(lastLeader).elect(uncleanElection, true)
			case slices.Contains(c.unable, id), slices.Contains(c.pending, id) && r.mayLead(id, want.directory(p, id)):
				return election{leader: id, lossy: true, cause: uncleanElection}
			}
		}
	}
	if len(c.reported) == 0 {
		return noElection
	}
	// After a restart of several brokers, the first to return waits briefly for the others.
	waited := len(c.away) == 0 || slices.ContainsFunc(c.reported, func(one candidate) bool { return one.waited })
	if r.immediately || (len(c.pending) == 0 && waited) {
		return c.best(lastLeader).elect(uncleanElection, true)
	}
	return noElection
}

// electChosen elects the replica that an operator has named, if it is running.
func (c candidates) electChosen(id protocol.NodeID) election {
	if one, ok := c.find(id); ok {
		return one.elect(chosenElection, true)
	}
	if slices.Contains(c.unable, id) {
		return election{leader: id, lossy: true, cause: chosenElection}
	}
	return noElection
}
