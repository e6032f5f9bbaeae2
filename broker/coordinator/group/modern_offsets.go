package group

import "github.com/klamm/klamm/protocol"

// validateCommit fences commits by member epoch. An epoch that is behind is accepted for
// partitions that the member has owned since then (KIP-1251).
func (g *modernGroup) validateCommit(e *Commit) error {
	switch {
	case g.kind == Share:
		return protocol.ErrGroupIDNotFound
	case e.Generation < 0 && len(g.members) == 0:
		return nil
	case e.Transaction != nil && e.Generation == -1 && e.Member == "" && e.Instance == nil:
		return nil // before KIP-447, a producer did not know the member
	}
	m := g.members[e.Member]
	switch {
	case m == nil:
		return protocol.ErrUnknownMemberID
	case e.Transaction == nil && m.classic == nil && !e.FromNine:
		return protocol.ErrUnsupportedVersion
	case e.Generation == m.epoch, e.Generation < m.epoch && g.hasOwnedSince(m, e.Offsets, e.Generation):
		return nil
	case m.classic != nil, !e.FromNine:
		return protocol.ErrIllegalGeneration
	}
	return protocol.ErrStaleMemberEpoch
}

func (g *modernGroup) hasOwnedSince(m *modernMember, offsets []NewOffset, epoch int32) bool {
	for _, o := range offsets {
		u, known := unit{topicSource(o.ID), o.Partition, active}, true
		if g.kind == Streams {
			u.source, known = g.streams.readers[o.Topic]
		}
		held, ok := m.assigned.find(u)
		if !ok {
			held, ok = m.revoking.find(u)
		}
		if !known || !ok || held.epoch > epoch {
			return false
		}
	}
	return true
}

// validateFetch checks the member that OffsetFetch names from version 9 on.
func (g *modernGroup) validateFetch(sender *Sender) error {
	if sender == nil || g.kind == Share {
		return nil
	}
	switch m := g.members[sender.Member]; {
	case m == nil:
		return protocol.ErrUnknownMemberID
	case m.epoch == sender.Epoch:
		return nil
	case m.classic != nil:
		return protocol.ErrIllegalGeneration
	}
	return protocol.ErrStaleMemberEpoch
}

func (g *modernGroup) checkOffsetDelete() error {
	if g.kind == Share {
		return protocol.ErrGroupIDNotFound
	}
	return nil
}

func (g *modernGroup) isSubscribed(topic string) bool {
	if _, ok := g.streams.readers[topic]; ok {
		return len(g.members) > 0
	}
	for _, matches := range g.matches {
		if contains(matches, topic) {
			return true
		}
	}
	return g.topics[topic] > 0
}

// isExpired counts from the time at which the group became empty, as for classic groups (KIP-211). Kafka counts from
// the commit, and so loses the offsets of quiet partitions while the members restart.
func (g *modernGroup) isExpired(topic string, o offset, nowMs, retentionMs int64) bool {
	base := o.commitMs
	if len(g.members) == 0 {
		base = max(base, g.emptySinceMs)
	}
	return !g.isSubscribed(topic) && !g.awaitsMatches() && o.isExpired(base, nowMs, retentionMs)
}

// awaitsMatches reports whether a member subscribes to a pattern whose topics are not known yet.
func (g *modernGroup) awaitsMatches() bool {
	for pattern := range g.patterns {
		if _, ok := g.matches[pattern]; !ok {
			return true
		}
	}
	return false
}

// mayExpire is false for share groups, whose state is with the share coordinators.
func (g *modernGroup) mayExpire() bool { return len(g.members) == 0 && g.kind != Share }
