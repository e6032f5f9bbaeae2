package mirror

import (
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
				kind, advice = problem.MirrorStopped, "the copy has stopped and keeps its records; save what you need, and delete the topic to copy it anew"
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

// syncProblems leaves out the failures that a failing copy explains.
func (m *mirror) syncProblems(d mirrorstate.Definition, copyFails bool) (all []problem.Problem) {
	report, streak, waitingSince := m.syncer.status()
	switch {
	case d.Paused:
		all = append(all, problem.New(problem.MirrorIncomplete, "mirror %s is paused, so its copy gets older; continue it with klamm mirror resume %[1]s", m.name))
	case copyFails:
	case streak.Err != nil && time.Since(streak.Since) >= m.cfg.SyncInterval+failureGrace: // the next attempt has failed too
		all = append(all, problem.New(problem.MirrorFailing, "mirror %s cannot copy all topics, configs and group offsets: %v", m.name, streak.Err))
	case report.Waiting != "" && time.Since(waitingSince) >= waitingGrace:
		all = append(all, problem.New(problem.MirrorFailing, "mirror %s has copied no group offsets for %v, because %s",
			m.name, time.Since(waitingSince).Round(time.Second), report.Waiting))
	}
	if len(report.Conflicts) > 0 {
		all = append(all, problem.New(problem.MirrorIncomplete,
			"mirror %s leaves out topics whose names exist here, such as %s; delete them here, or exclude them with klamm mirror alter", m.name, report.Conflicts[0]).OfTopic(report.Conflicts[0]))
	}
	if len(report.LateWrites) > 0 {
		all = append(all, problem.New(problem.MirrorIncomplete,
			"the source of mirror %s has records that its promoted topics lack: %s; stop the producers there, save those records, and run klamm mirror delete %[1]s", m.name, report.LateWrites[0]))
	}
	return all
}
