package group

import (
	"slices"

	"github.com/klamm/klamm/metadata"
)

// advance is the second half of every heartbeat. Once the turn's records are replayed, it
// computes a new target assignment if one is due, moves the member towards its target, and
// calls respond. resubscribed says that the member's topics may have changed.
func (t *turn) advance(name string, c claim, resubscribed bool, respond func(*turn, *modernGroup, *modernMember)) {
	t.step(c.to, func(t *turn) {
		g := t.modern[name]
		m := g.members[c.member]
		t.restartSession(g, m)
		m.changes++
		changes := m.changes
		t.maybeAssign(g, func(t *turn) {
			if t.modern[name] != g || g.members[m.id] != m || m.changes != changes {
				// Another request of the member, or its removal, came first.
				t.refuse(c.to, errOvertaken)
				return
			}
			next, changed := g.reconcile(m, c.owned, resubscribed, t.cfg.Broker.Image())
			if changed {
				t.add(g.progressRecord(m.id, next))
			}
			t.step(c.to, func(t *turn) {
				if changed {
					t.progressed(g, m)
				}
				respond(t, g, m)
			})
		})
	})
}

func (t *turn) progressed(g *modernGroup, m *modernMember) {
	switch {
	case m.classic != nil: // its deadline follows JoinGroup and SyncGroup
	case m.phase == unrevoked:
		t.setDeadline(g, m)
	default:
		t.clearDeadline(g, m)
	}
	t.maybeEndRebalance(g)
}

// reconcile returns a member's next step towards its target (KIP-848). The member first gives up
// what it must. Then it moves to the assignment's epoch, and gets each unit as soon as no other
// member owns it.
func (g *modernGroup) reconcile(m *modernMember, owned ownership, resubscribed bool, img *metadata.Image) (next progress, changed bool) {
	revoking := m.phase == unrevoked && owned.mayOwn(m.revoking)
	if !resubscribed && (revoking || g.isReconciled(m)) {
		return m.progress, false
	}
	subscribed := g.subscribedBy(m, img)
	target, _ := g.targets[m.id].split(subscribed)
	switch {
	case g.kind == Share: // partitions have no owner
		next = progress{epoch: g.assignmentEpoch, assigned: target}
	case revoking:
		kept, dropped := m.assigned.split(subscribed)
		next = progress{epoch: m.epoch, phase: unrevoked, assigned: kept, revoking: m.revoking.with(dropped)}
	default:
		next = g.approach(m, target, owned)
	}
	next.previousEpoch = m.epoch
	return next, next.epoch != m.epoch || next.phase != m.phase || !next.assigned.sameUnits(m.assigned) || !next.revoking.sameUnits(m.revoking)
}

// approach is reconcile for a member that owns no more than m.assigned.
func (g *modernGroup) approach(m *modernMember, target assignment, owned ownership) progress {
	// A static member's successor may run in a process that already has one of its tasks.
	held, _ := m.assigned.split(func(u unit) bool { return m.epoch != joinEpoch || g.isFree(m, u) })
	// A standby task keeps running until it can become the active one.
	kept, dropped := held.split(func(u unit) bool { return target.has(u) || target.has(u.as(active)) })
	if len(dropped) > 0 && owned.mayOwn(dropped) {
		// An active task becomes a standby without being closed.
		demoted, _ := target.split(func(u unit) bool { return u.role == standby && dropped.has(u.as(active)) })
		return progress{epoch: m.epoch, phase: unrevoked, assigned: kept.with(demoted), revoking: dropped}
	}
	next := progress{epoch: g.assignmentEpoch}
	var added assignment
	for _, wanted := range target {
		switch {
		case kept.has(wanted.unit):
		case g.isFree(m, wanted.unit):
			added = append(added, grant{wanted.unit, g.assignmentEpoch})
		default:
			next.phase = unreleased
		}
	}
	kept = slices.DeleteFunc(kept, func(old grant) bool { return added.has(old.as(active)) })
	next.assigned = kept.with(added)
	return next
}

// isFree reports whether no other member keeps m from getting a unit. An active unit has one
// owner, and a process runs a task only once, because its threads share the task's directory.
func (g *modernGroup) isFree(m *modernMember, u unit) bool {
	held := func(roles ...role) (n int) {
		for _, r := range roles {
			for _, a := range []assignment{m.assigned, m.revoking} {
				if a.has(u.as(r)) {
					n++
				}
			}
		}
		return n
	}
	if u.role == active && g.owners[u] > held(active) {
		return false
	}
	return g.kind != Streams || g.hosted[hostedTask{m.process, u.as(active)}] == held(active, standby, warmup)
}
