package mirror

import (
	"fmt"
	"time"

	"github.com/klamm/klamm/internal/base/failure"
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
		if p.running && lasts(p.failure) {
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
	first, firstState := "", mirrorstate.State("")
	for _, p := range m.router.partitions {
		if p.isRunning() || time.Since(p.since) < promotionGrace || first != "" && p.tp.Topic >= first {
			continue
		}
		if state := mirrorstate.TopicOf(img, p.tp.Topic).State; state == mirrorstate.Paused || state == mirrorstate.Closing {
			first, firstState = p.tp.Topic, state
		}
	}
	if first == "" {
		return nil
	}
	return []problem.Problem{problem.New(problem.MirrorIncomplete,
		"topic %s of mirror %s is %s, so it is neither copied nor writable; run the unfinished klamm mirror promote or failover again", first, m.name, firstState).OfTopic(first)}
}

func (m *mirror) noteProblems(img *metadata.Image) (all []problem.Problem) {
	for t, state := range mirrorstate.Topics(img) {
		if state.Mirror != m.name || !state.State.IsReadOnly() {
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
	return streak.Err != nil && time.Since(streak.Since) >= m.cfg.SyncInterval+failureGrace
}

// syncProblems reports the first finding of each kind. A failing copy explains a failed pass over the topics. It does not
// explain missing group offsets, because one partition then affects the groups of all others.
func (m *mirror) syncProblems(d mirrorstate.Definition, copyFails bool) (all []problem.Problem) {
	if d.Paused {
		return []problem.Problem{problem.New(problem.MirrorIncomplete, "mirror %s is paused, so its copy gets older; continue it with klamm mirror resume %[1]s", m.name)}
	}
	add := func(kind problem.Kind, format string, found ...mirrorstate.Problem) {
		if len(found) > 0 {
			all = append(all, problem.New(kind, format, m.name, found[0].Text).OfTopic(found[0].Topic).OfGroup(found[0].Group))
		}
	}
	f := m.syncer.status()
	if m.hasFailedAgain(f.topicsFailure) && !copyFails {
		add(problem.MirrorFailing, "mirror %s cannot copy all topics and configs: %s", problemOf(f.topicsFailure.Err))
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
			aboutTopic(f.conflicts[0], "%s"))
	}
	add(problem.MirrorIncomplete, "the source of mirror %s has records that its promoted topics lack: %s; "+
		"stop the producers there, save those records with klamm mirror compare --save, and run klamm mirror delete %[1]s", f.lateWrites...)
	return all
}
