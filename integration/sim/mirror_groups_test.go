package sim

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/mirrorgroups"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/protocol"
)

// This file checks that no group skips a record on the target (invariants 18 and 29).

// mirrorEvent is a situation that the seeds must reach, or else these checks would prove little.
type mirrorEvent string

const (
	promotedOffsets       mirrorEvent = "committed offsets after a promotion"
	promotedShares        mirrorEvent = "share start offsets after a promotion"
	refusedPromotions     mirrorEvent = "promotions that a conflict has stopped"
	failedOverOffsets     mirrorEvent = "committed offsets after a failover"
	failedOverShares      mirrorEvent = "share start offsets after a failover"
	failedOverQueues      mirrorEvent = "start offsets of share consumers after a failover"
	revertedTrials        mirrorEvent = "trials that a failover has taken back"
	trimmedInputs         mirrorEvent = "inputs whose log start has risen"
	keptInputs            mirrorEvent = "inputs that only the target has after a failover"
	inputGaps             mirrorEvent = "inputs with a gap at a failover"
	overlappedFirstCopies mirrorEvent = "first copies that end amid overlapping transactions"
)

var mirrorEvents = []mirrorEvent{
	promotedOffsets, promotedShares, refusedPromotions, failedOverOffsets, failedOverShares, failedOverQueues,
	revertedTrials, trimmedInputs, keptInputs, inputGaps, overlappedFirstCopies,
}

// committedOffset returns a consumer group's offset, or -1.
func (w *world) committedOffset(a *actor, k mirrorgroups.Key) int64 {
	req := &kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{
		Group:       string(k.Group),
		MemberEpoch: -1,
		Topics:      []kmsg.OffsetFetchRequestGroupTopic{{Topic: k.Topic, Partitions: []int32{k.Partition}}},
	}}}
	coordinator, _ := w.leaderOf(protocol.OffsetsTopic, 0)
	resp, ok := a.call(coordinator, upTo{req, lastOffsetsByName}).(*kmsg.OffsetFetchResponse)
	if !ok || resp.Groups[0].ErrorCode != 0 || resp.Groups[0].Topics[0].Partitions[0].ErrorCode != 0 {
		return -1
	}
	return resp.Groups[0].Topics[0].Partitions[0].Offset
}

// followProgress checks invariant 18. Offset 0 is the log start, which a group gets without waiting for a round.
func (m *mirror) followProgress(a *actor) {
	w := m.target
	for last := int64(0); !a.ended && !w.load.stopped; a.sleep(20*time.Millisecond, 200*time.Millisecond) {
		offset := w.committedOffset(a, m.progress.Key)
		if offset <= 0 || offset == last {
			continue
		}
		last = offset
		w.check.copiedOffsets++
		if why := m.whyNeeded(m.progress, offset); why != "" {
			w.failf("invariant 18: offset %d of %s is copied, but %s", offset, m.progress.Group, why)
		}
	}
}

// whyNeeded says why an application on the target would still need input below an offset, or returns "".
func (m *mirror) whyNeeded(app *application, offset int64) string {
	at := slices.IndexFunc(app.commits, func(c inputCommit) bool { return c.offset >= offset })
	if at < 0 {
		return fmt.Sprintf("the group has read only up to offset %d on the source", app.sent())
	}
	output := app.commits[at].output
	for _, tp := range slices.SortedFunc(maps.Keys(output), protocol.TopicPartition.Compare) {
		if end, known := m.stableEnd(tp); known && end < output[tp] {
			return fmt.Sprintf("%s is stable only up to offset %d, and the source had %d before that commit", tp, end, output[tp])
		}
	}
	return ""
}

// stableEnd returns how far a failover keeps the source's records of a safe partition. It uses the leader's
// whole log, because a new leader's high watermark can be behind.
func (m *mirror) stableEnd(tp protocol.TopicPartition) (end int64, known bool) {
	img := m.target.check.newestImage()
	noted := func(n mirrorstate.Note) string { return n.Of(img, tp.Topic, tp.Partition) }
	if _, exists := img.Partition(tp); !exists || noted(mirrorstate.End) != "" {
		return mirrorstate.SharedUntil(noted), true
	}
	log, _ := m.target.leaderLog(tp)
	if log == nil {
		return 0, false
	}
	return log.LastStableOffset(log.LEO()), true
}

func (m *mirror) hasGap(tp protocol.TopicPartition) bool {
	return mirrorstate.Skipped.Of(m.target.check.newestImage(), tp.Topic, tp.Partition) != ""
}

// checkInputs requires the target to keep the input that an application would need after a failover at this moment.
func (m *mirror) checkInputs() {
	for _, app := range m.applications {
		tp := app.TopicPartition()
		log, _ := m.target.leaderLog(tp)
		if log == nil || log.LogStartOffset() == app.checkedStart || m.hasGap(tp) {
			continue
		}
		app.checkedStart = log.LogStartOffset()
		m.target.check.mirrored[trimmedInputs]++
		if why := m.whyNeeded(app, app.checkedStart); why != "" {
			m.target.failf("invariant 29: the input of %s is deleted up to offset %d, but %s", app.Group, app.checkedStart, why)
		}
	}
}

// checkPositions checks the groups of the healed target. It reads both clusters with Kafka's requests, as clients do.
func (m *mirror) checkPositions(a *actor) (pending string) {
	all := mirrorgroups.Selection{Group: anyName, Topic: anyName}
	here := mirrorgroups.ReadSource(a.w.done, m.target.cluster(a), all)
	there := mirrorgroups.ReadSource(a.w.done, m.source.cluster(a), all)
	if err := cmp.Or(here.Err, there.Err); err != nil {
		return fmt.Sprint("the groups cannot be read: ", err)
	}
	if !m.failsOver {
		m.checkPromoted(here.Positions, there.Positions)
		return ""
	}
	for _, app := range m.applications {
		log, _ := m.target.leaderLog(app.TopicPartition())
		if log == nil {
			return fmt.Sprintf("%s has no leader", app.TopicPartition())
		}
		if p, exists := here.Positions[app.Key]; exists {
			m.checkFailedOver(app, p.Offset, log.LogStartOffset())
		} else if m.hasSeen(app.visibleAt) {
			m.target.failf("invariant 29: %s has no position after the failover", app.Group)
		}
	}
	for _, p := range here.Positions.Select(func(p mirrorgroups.Position) bool { return p.Group == shareGroup && p.Offset > 0 }) {
		m.target.check.mirrored[failedOverQueues]++
		if limit := min(copyEnd(m.target.check.newestImage(), p.TopicPartition()), there.Positions[p.Key].Offset); p.Offset > limit {
			m.target.failf("invariant 29: %s is at offset %d of %s after the failover, beyond %d", p.Group, p.Offset, p.TopicPartition(), limit)
		}
	}
	return ""
}

// checkPromoted requires every group of the source to have the same position on the target.
func (m *mirror) checkPromoted(here, there mirrorgroups.Positions) {
	w := m.target
	for _, app := range m.applications {
		if p, exists := there[app.Key]; !exists || p.Offset != app.acked {
			w.failf("%s has committed offset %d, but the source shows %+v", app.Group, app.acked, p)
		}
	}
	for _, want := range there.Select(func(mirrorgroups.Position) bool { return true }) {
		switch got, exists := here[want.Key]; {
		case !exists:
			w.failf("invariant 29: %s has no position in %s after the promotion", want.Group, want.TopicPartition())
		case got != want:
			w.failf("invariant 29: %s is at offset %d of %s after the promotion, and at %d on the source",
				want.Group, got.Offset, want.TopicPartition(), want.Offset)
		case want.Share:
			w.check.mirrored[promotedShares]++
		default:
			w.check.mirrored[promotedOffsets]++
		}
	}
}

// hasSeen reports whether the status before the failover has shown group offsets that are newer than an event.
// The mirror cannot know of later ones.
func (m *mirror) hasSeen(event time.Time) bool {
	return !event.IsZero() && event.UnixMilli() < m.offsetsMs
}

func (m *mirror) checkFailedOver(app *application, offset, logStart int64) {
	w, tp := m.target, app.TopicPartition()
	if t := app.trial; app.triedAt(offset) && (t.mayBeLate || !m.hasSeen(t.returnedAt) || !m.hasSeen(app.visibleAt)) {
		return // the mirror could not tell the trial from a move
	}
	end, why := copyEnd(w.check.newestImage(), tp), m.whyNeeded(app, offset)
	switch {
	case offset < logStart || offset > end:
		w.failf("invariant 29: %s is at offset %d after the failover, but %s was copied from %d up to %d", app.Group, offset, tp, logStart, end)
	case offset == logStart && m.hasGap(tp):
		w.check.mirrored[inputGaps]++
	case why != "":
		w.failf("invariant 29: %s is at offset %d after the failover, but %s", app.Group, offset, why)
	case app.trial != nil && offset < app.trial.offset && m.hasSeen(app.trial.returnedAt):
		w.check.mirrored[revertedTrials]++
	case offset > 0 && app.Share:
		w.check.mirrored[failedOverShares]++
	case offset > 0:
		w.check.mirrored[failedOverOffsets]++
	}
	if log, _ := m.source.leaderLog(tp); log != nil && offset < min(end, log.LogStartOffset()) {
		w.check.mirrored[keptInputs]++
	}
}
