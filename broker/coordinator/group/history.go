package group

import (
	"slices"
	"strings"

	"github.com/klamm/klamm/internal/wire/explain"
)

// Limits of a group's history.
const (
	maxRebalances  = 10
	maxEvents      = 10 // per rebalance
	maxHistoryText = 200
)

// history has a group's recent rebalances, whatever its protocol was. It is not persisted.
type history struct {
	rebalances []explain.Rebalance
	bytes      int // charged in memory
}

// current returns the rebalance in progress, or nil.
func (h *history) current() *explain.Rebalance {
	if h == nil || len(h.rebalances) == 0 || !h.rebalances[len(h.rebalances)-1].Ended.IsZero() {
		return nil
	}
	return &h.rebalances[len(h.rebalances)-1]
}

func shorten(s string) string {
	if len(s) <= maxHistoryText {
		return s
	}
	return strings.ToValidUTF8(s[:maxHistoryText], "") + "…"
}

func explainMember(id string, instance *string, clientID, host string) *explain.Member {
	return &explain.Member{ID: shorten(id), InstanceID: shorten(orEmpty(instance)), ClientID: shorten(clientID), Host: host}
}

func memberEvent(cause explain.Cause, id string, s *subscription, detail string) explain.Event {
	return explain.Event{Cause: cause, Member: explainMember(id, s.instance, s.clientID, s.clientHost), Detail: shorten(detail)}
}

// recordClassic records what a member of a classic group has caused.
func (t *turn) recordClassic(g *group, m *member, cause explain.Cause, detail string) {
	t.recordEvent(g.name, explain.Event{Cause: cause, Member: explainMember(m.id, m.instance, m.clientID, m.clientHost), Detail: shorten(detail)})
}

// recordEvent adds an event to the rebalance in progress, or starts one.
func (t *turn) recordEvent(group string, e explain.Event) {
	h := t.histories[group]
	if h == nil {
		h = &history{}
		t.histories[group] = h
	}
	if h.current() == nil {
		h.rebalances = append(h.rebalances, explain.Rebalance{Started: t.now})
	}
	r := h.current()
	e.Time = t.now
	if len(r.Events) == maxEvents {
		r.Events, r.OmittedEvents = slices.Delete(r.Events, 1, 2), r.OmittedEvents+1
	}
	r.Events = append(r.Events, e)
	kept := maxRebalances
	if !t.cfg.Memory.Admits(eventOverhead, true) {
		kept = 1
	}
	h.rebalances = slices.Delete(h.rebalances, 0, max(len(h.rebalances)-kept, 0))
	t.chargeHistory(h, historySize(h.rebalances))
}

func (m *Machine) chargeHistory(h *history, bytes int) {
	m.cfg.Memory.Add(int64(bytes - h.bytes))
	h.bytes = bytes
}

func (m *Machine) dropHistory(group string) {
	if h := m.histories[group]; h != nil {
		m.chargeHistory(h, 0)
		delete(m.histories, group)
	}
}

func (t *turn) endRebalance(group string, epoch int32, members int) {
	if r := t.histories[group].current(); r != nil {
		r.Ended, r.Epoch, r.Members = t.now, epoch, members
	}
}

// maybeEndRebalance ends the rebalance of a modern group whose members all have their targets.
func (t *turn) maybeEndRebalance(g *modernGroup) {
	if t.histories[g.name].current() != nil && g.epoch <= g.assignmentEpoch && g.allReconciled() && g.currentState() != notReady {
		t.endRebalance(g.name, g.epoch, len(g.members))
		t.log.Info().Str("group", g.name).Int32("generation", g.epoch).Int("members", len(g.members)).Msg("group has rebalanced")
	}
}

func (t *turn) logEvent(g *modernGroup, e explain.Event) {
	event := t.log.Info().Str("group", g.name).Str("type", g.kind).Str("cause", string(e.Cause))
	if e.Member != nil {
		event.Str("member", e.Member.ID).Str("client", e.Member.ClientID)
	}
	if e.Detail != "" {
		event.Str("detail", e.Detail)
	}
	event.Msg("group needs a new assignment")
}
