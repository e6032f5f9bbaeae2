package balancer

import (
	"maps"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// history is what one broker has seen of the cluster since its start.
type history struct {
	started time.Time
	// changed is when each broker last went down or came up.
	changed map[protocol.NodeID]time.Time
	// joins counts how often a broker without replicas has come up.
	joins int
	// reassigned is when an operator last started a reassignment.
	reassigned time.Time
	// applied is when the last delta arrived, and epoch is its controller epoch.
	applied time.Time
	epoch   protocol.ControllerEpoch
	// graceEnd is the end of the grace period that follows a time without an active controller.
	graceEnd time.Time
}

func isUp(b *metadata.Broker) bool { return b != nil && !b.Fenced }

// apply notes the changes of a delta. The first one holds the whole image, and so shows no event.
func (h *history) apply(delta *metadata.Delta, img *metadata.Image, now time.Time) {
	if h.changed == nil {
		h.started, h.changed = now, make(map[protocol.NodeID]time.Time)
		h.applied, h.epoch = now, img.Epoch()
		return
	}
	h.noteFailover(img, now)
	for before, after := range delta.ChangedBrokers() {
		// A delta of several batches may hide a restart, or a short return. A broker that registers again and again,
		// but never finishes its start, stays down.
		restarted := isUp(before) && isUp(after) && before.Epoch != after.Epoch
		returned := after != nil && !isUp(before) && delta.WasUnfenced(after.ID)
		if isUp(before) == isUp(after) && !restarted && !returned {
			continue
		}
		if after == nil {
			after = before
		} else if isUp(after) && !holdsReplicas(img, after.ID) {
			h.joins++
		}
		h.changed[after.ID] = now
	}
	for topic := range delta.ChangedTopics() {
		for before, after := range topic.Partitions() {
			if before == nil || after == nil || !clusterstate.IsReassigning(after) || slices.Equal(before.Replicas, after.Replicas) {
				continue
			}
			if t, ok := img.TopicByID(topic.ID); ok {
				if _, automatic := balancerstate.InProgress(img, t, after); !automatic {
					h.reassigned = now
				}
			}
		}
	}
}

// noteFailover sets graceEnd when the controller epoch changes. No broker can register while there is
// no active controller, and that has lasted at most since the previous delta.
func (h *history) noteFailover(img *metadata.Image, now time.Time) {
	if img.Epoch() != h.epoch {
		end := now.Add(min(now.Sub(h.applied), longestGrace(balancerstate.SettingsOf(img))))
		if end.After(h.graceEnd) {
			h.graceEnd = end
		}
	}
	h.applied, h.epoch = now, img.Epoch()
}

func holdsReplicas(img *metadata.Image, id protocol.NodeID) bool {
	for range img.PartitionsOn(id) {
		return true
	}
	return false
}

// since returns when a broker's present state began, as far as this broker has seen.
func (h *history) since(id protocol.NodeID) time.Time {
	if at, ok := h.changed[id]; ok {
		return at
	}
	return h.started
}

func (h *history) clone() history {
	clone := *h
	clone.changed = maps.Clone(h.changed)
	return clone
}

// timers measure for how long conditions have held in consecutive passes.
type timers[K comparable] struct{ previous, current map[K]time.Time }

// begin starts a pass. A condition that the last pass did not ask for begins again.
func (t *timers[K]) begin() { t.previous, t.current = t.current, make(map[K]time.Time) }

// held notes that a condition holds, and returns for how long it has.
func (t *timers[K]) held(key K, now time.Time) time.Duration {
	since, ok := t.current[key]
	if !ok {
		since, ok = t.previous[key]
	}
	if !ok {
		since = now
	}
	t.current[key] = since
	return now.Sub(since)
}
