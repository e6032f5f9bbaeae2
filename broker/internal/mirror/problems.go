package mirror

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

const (
	// failureGrace is how long a failure may last unreported, as it does while the source elects a leader.
	failureGrace = 3 * time.Second
	// waitingGrace is the same for a round of group offsets. It is the default timeout of a transaction.
	waitingGrace = time.Minute
	// promotionGrace is the same for a topic that is paused or closing.
	promotionGrace = time.Minute
)

func lasts(f failure.Streak) bool { return f.Err != nil && time.Since(f.Since) >= failureGrace }

// Problems lists what is wrong with the mirrors. What concerns the whole cluster comes from one broker only.
func (s *Service) Problems() (all []problem.Problem) {
	img := s.image.Load()
	if img == nil {
		return nil
	}
	for _, d := range mirrorstate.All(img) {
		m := s.running(d.Name)
		if m == nil {
			continue
		}
		failing := m.copyProblems()
		all = append(all, failing...)
		all = append(all, m.promotionProblems(img)...)
		if s.syncs(img) {
			all = append(all, m.noteProblems(img)...)
			all = append(all, m.syncProblems(d, len(failing) > 0)...)
		}
	}
	return all
}

// copyProblems reports all failing partitions as one problem, because they usually have one cause.
func (m *mirror) copyProblems() []problem.Problem {
	if streak := m.sourceFailure(); lasts(streak) {
		return []problem.Problem{problem.New(problem.MirrorFailing, "broker %d cannot use the source of mirror %s: %v", m.cfg.Node, m.name, streak.Err)}
	}
	m.router.mu.Lock()
	defer m.router.mu.Unlock()
	var first protocol.TopicPartition
	var cause error
	count := 0
	for _, p := range m.router.partitions {
		p.mu.Lock()
		// The syncer needs a pass to find that a missing topic was deleted, which is no problem.
		awaitsSyncer := errors.Is(p.failure.Err, errTopicMissing) && !m.hasFailedAgain(p.failure)
		if p.running && lasts(p.failure) && !awaitsSyncer {
			count++
			if count == 1 || p.tp.Compare(first) < 0 {
				first, cause = p.tp, p.failure.Err
			}
		}
		p.mu.Unlock()
	}
	if count == 0 {
		return nil
	}
	return []problem.Problem{problem.New(problem.MirrorFailing, "broker %d cannot copy %d partition(s) of mirror %s, such as %s: %v",
		m.cfg.Node, count, m.name, first, cause).OfTopic(first.Topic)}
}

// promotionProblems reports the first topic that an interrupted command has left neither copying nor writable.
func (m *mirror) promotionProblems(img *metadata.Image) []problem.Problem {
	m.router.mu.Lock()
	defer m.router.mu.Unlock()
	states := make(map[string]mirrorstate.State)
	for _, p := range m.router.partitions {
		if p.isRunning() || time.Since(p.since) < promotionGrace || states[p.tp.Topic] != "" {
			continue
		}
		if state := mirrorstate.TopicOf(img, p.tp.Topic).State; state == mirrorstate.Paused || state == mirrorstate.Closing {
			states[p.tp.Topic] = state
		}
	}
	if len(states) == 0 {
		return nil
	}
	first := slices.Min(slices.Collect(maps.Keys(states)))
	return []problem.Problem{problem.New(problem.MirrorIncomplete,
		"topic %s of mirror %s is %s, so it is neither copied nor writable; run the unfinished klamm mirror promote or failover again%s",
		first, m.name, states[first], andMore(len(states)-1)).OfTopic(first)}
}

func (m *mirror) noteProblems(img *metadata.Image) (all []problem.Problem) {
	for t, state := range mirrorstate.Topics(img) {
		if state.Mirror != m.name || !state.State.IsReadOnly() || state.SourceDeleted {
			continue
		}
		for _, n := range notesOf(img, t.Name) {
			kind, advice := problem.MirrorIncomplete, ""
			switch n.Note {
			case mirrorstate.Stopped:
				kind, advice = problem.MirrorStopped, "the copy has stopped and keeps its records; save what you need, and run klamm mirror recopy "+m.name
			case mirrorstate.Unverified:
				advice = "run klamm mirror verify " + m.name
			case mirrorstate.Skipped:
				advice = "accept that with klamm mirror resume " + m.name
			default:
				continue
			}
			all = append(all, problem.New(kind, "%s-%d of mirror %s: %s; %s", t.Name, n.Partition, m.name, n.Text, advice).OfTopic(t.Name))
		}
	}
	return all
}

func (f findings) offsetsError() error {
	if f.offsetsFailure.Err == nil {
		return nil
	}
	return fmt.Errorf("group offsets are not being copied: %w", f.offsetsFailure.Err)
}

func (f findings) waitsTooLong() bool {
	return f.waiting.Text != "" && time.Since(f.waitingSince) >= waitingGrace
}

func (f findings) waitingText(reason string) string {
	return fmt.Sprintf("no group offsets were copied for %v, because %s", time.Since(f.waitingSince).Round(time.Second), reason)
}

// hasFailedAgain reports whether a failure of the syncer has outlasted its next attempt.
func (m *mirror) hasFailedAgain(streak failure.Streak) bool {
	return streak.Err != nil && time.Since(streak.Since) >= saturate.Add(m.cfg.SyncInterval, failureGrace)
}

// andMore counts the findings that a problem does not name.
func andMore(count int) string {
	if count == 0 {
		return ""
	}
	return fmt.Sprintf(" (and %d more; see klamm mirror status)", count)
}

// syncProblems reports each topic that cannot be created, and the first finding of every other kind. A failing copy
// explains a pass that has failed for the whole source. It does not explain the failure of a single topic, or missing
// group offsets, because one partition then affects the groups of all others.
func (m *mirror) syncProblems(d mirrorstate.Definition, copyFails bool) (all []problem.Problem) {
	if d.Paused {
		return []problem.Problem{problem.New(problem.MirrorIncomplete, "mirror %s is paused, so its copy gets older; continue it with klamm mirror resume %[1]s", m.name)}
	}
	add := func(kind problem.Kind, format string, found ...mirrorstate.Problem) {
		if len(found) > 0 {
			text := found[0].Text + andMore(len(found)-1)
			all = append(all, problem.New(kind, format, m.name, text).OfTopic(found[0].Topic).OfGroup(found[0].Group))
		}
	}
	f := m.syncer.status()
	const cannotCopy = "mirror %s cannot copy all topics and configs: %s"
	cause := problemOf(f.topicsFailure.Err)
	if m.hasFailedAgain(f.topicsFailure) {
		if (cause.Topic != "" || !copyFails) && !slices.Contains(f.uncreated, cause) && !slices.Contains(f.refusals, cause) {
			add(problem.MirrorFailing, cannotCopy, cause)
		}
		for _, p := range f.uncreated {
			add(problem.MirrorFailing, cannotCopy, p)
		}
		add(problem.MirrorFailing, cannotCopy, f.refusals...)
	}
	if m.hasFailedAgain(f.offsetsFailure) {
		add(problem.MirrorFailing, "mirror %s: %s", problemOf(f.offsetsError()))
	} else if f.waitsTooLong() {
		add(problem.MirrorFailing, "mirror %s: %s", mirrorstate.Problem{Topic: f.waiting.Topic, Text: f.waitingText(f.waiting.Text)})
	}
	add(problem.MirrorFailing, "mirror %s: %s", f.stalledCopies...)
	add(problem.MirrorIncomplete, "mirror %s: %s", f.groupConflicts...)
	add(problem.MirrorIncomplete, "mirror %s: %s", f.uncopiedGroups...)
	if len(f.conflicts) > 0 {
		add(problem.MirrorIncomplete, "mirror %s leaves out topics whose names exist here, such as %s; delete them here, or exclude them with klamm mirror alter",
			aboutTopic(f.conflicts[0], "%s"+andMore(len(f.conflicts)-1)))
	}
	add(problem.MirrorIncomplete, "the source of mirror %s has records that its promoted topics lack: %s; "+
		"stop the producers there, save those records with klamm mirror compare --save, and run klamm mirror delete %[1]s", f.lateWrites...)
	return all
}
