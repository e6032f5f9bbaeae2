package replica

import (
	"errors"
	"maps"
	"slices"

	"github.com/klamm/klamm/broker/internal/repair"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// delete stops replicas that were deleted or reassigned, and removes their logs. A log that
// may have records which the remaining replicas lack becomes a stray instead, and one that added
// replicas replace waits until they have synced (departure.go).
func (m *Manager) delete(steps []step, img *metadata.Image) {
	tps := make([]protocol.TopicPartition, 0, len(steps))
	strays := map[protocol.TopicPartition]bool{}
	for _, s := range steps {
		p, reason, departs := s.partition, protocol.ErrUnknownTopicOrPartition, false
		if t, exists := img.TopicByID(p.topicID); exists {
			reason = protocol.ErrNotLeaderForPartition
			if after, ok := t.Partition(p.tp.Partition); !ok || !p.isRedundant(after) || onlyWithdrawnRemain(s.before, after) {
				strays[p.tp] = true
			} else {
				departs = m.maybeDepart(p, s.before, after)
			}
		}
		p.stop(reason)
		m.recovery.forget(p)
		m.epochReports.follow(p, nil)
		awaitsReset := m.missedTombstones.remove(p)
		neverOpened := m.unopened.remove(p) && !m.recovery.hasLog(p)
		if m.postponed.remove(p) && !p.hasOpened() && !awaitsReset {
			// The log of this name is an earlier replica's, and has its own job.
			neverOpened = true
			delete(strays, p.tp)
		}
		if !neverOpened && !strays[p.tp] && !departs {
			tps = append(tps, p.tp)
		}
	}
	m.removeLogs(tps, strays)
}

// removeLogs deletes some logs, and renames others to strays. The caller holds applying.
func (m *Manager) removeLogs(deleted []protocol.TopicPartition, strays map[protocol.TopicPartition]bool) {
	names := slices.AppendSeq(slices.Clone(deleted), maps.Keys(strays))
	if len(names) == 0 {
		return
	}
	m.jobs.start(func() error {
		if len(strays) > 0 {
			m.makeStrays(func(tp protocol.TopicPartition, _ protocol.UUID) bool { return !strays[tp] })
		}
		if err := m.cfg.Store.Delete(deleted...); err != nil {
			// The next start sets them aside.
			m.log.Error().Err(err).Msg("cannot delete logs")
		}
		return nil
	}, names...)
	m.jobs.await()
}

// makeStrays renames all logs but those to keep.
func (m *Manager) makeStrays(keep func(protocol.TopicPartition, protocol.UUID) bool) {
	var results []error // one for each log that is not kept
	err := m.cfg.Store.SetAside(func(tp protocol.TopicPartition, topicID protocol.UUID) bool {
		if keep(tp, topicID) {
			return true
		}
		err := m.recovery.beforeStray(tp)
		results = append(results, err)
		return err != nil // the next start tries again
	})
	if len(results) > 0 {
		m.recovery.readLosses()
	}
	if err := errors.Join(append(results, err)...); err != nil {
		m.log.Error().Err(err).Msg("cannot rename stray logs")
	}
}

// isRedundant reports whether a replica that is no longer assigned to this broker has nothing
// that the remaining replicas lack, and whether enough of them are in sync. after is the
// partition without it.
func (p *Partition) isRedundant(after *metadata.Partition) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	// The unfinished copy of a cancelled reassignment protects nothing.
	counted := p.countsLocked(p.local)
	switch {
	case p.log == nil:
		return false
	case p.log.LEO() == p.log.LogStartOffset():
		return true
	case len(after.ISR) == 0 || after.UncleanEpoch > p.state.LeaderEpoch:
		return false
	case counted && len(after.ISR) < effectiveMinInSync(p.config.MinInSyncReplicas, len(after.Replicas)-len(after.AddingReplicas)):
		return false
	}
	return p.role == roleLeader || (p.role == roleFollower && p.following.matchedIn >= p.state.UncleanEpoch)
}

// onlyWithdrawnRemain reports whether a reassignment leaves only withdrawn replicas in the ISR.
// They may be damaged, and then the departing replica has the last copy of what they lack.
// A replica ends its withdrawal when no other can lead, so the state before the change counts too.
func onlyWithdrawnRemain(before, after *metadata.Partition) bool {
	return len(after.ISR) > 0 && !slices.ContainsFunc(after.ISR, func(id protocol.NodeID) bool {
		return !repair.IsWithdrawn(after, id) && (before == nil || !repair.IsWithdrawn(before, id))
	})
}
