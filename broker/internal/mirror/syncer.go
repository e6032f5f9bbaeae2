package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/internal/cluster/mirrorgroups"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// syncer does a mirror's periodic work, while this is the unfenced broker with the lowest ID.
type syncer struct {
	*mirror

	mu    sync.Mutex
	found findings

	// Only run's goroutine uses these.
	source *source
	links  map[protocol.NodeID]*peer.Link
	work
}

// work is what a syncer carries from one pass to the next.
type work struct {
	groups *groups
	round  *round // nil between two rounds
	laps   map[protocol.UUID]*lap
	// deleted has the local IDs of the topics that the source has deleted. The metadata may not have their marks yet.
	deleted map[protocol.UUID]bool
	// groupConfigs are the source's, which are not read again before nextConfigs.
	groupConfigs mirrorgroups.Configs
	nextConfigs  time.Time
}

// findings are what the status and health report of a syncer's work. The slices are replaced, and never modified.
// They are complete, so that each report can count what it leaves out.
type findings struct {
	// topicsMs and offsetsMs are when the two kinds of work last began without failing.
	topicsMs, offsetsMs           int64
	topicsFailure, offsetsFailure failure.Streak
	// waiting is what has delayed the rounds since waitingSince.
	waiting      mirrorstate.Problem
	waitingSince time.Time
	// conflicts are the source's topics whose names other topics have here.
	conflicts []string
	// uncreated says why topics of the source do not exist here, and refusals what else has failed for single topics.
	uncreated, refusals []mirrorstate.Problem

	lateWrites, groupConflicts, uncopiedGroups, stalledCopies []mirrorstate.Problem
}

func newSyncer(m *mirror) *syncer {
	return &syncer{mirror: m, source: newSource(m), links: make(map[protocol.NodeID]*peer.Link)}
}

// copiedTopic is a topic whose copy has not ended, and that the source has not deleted.
type copiedTopic struct {
	*metadata.Topic
	state mirrorstate.Topic
}

func (s *syncer) copiedTopics(img *metadata.Image) (topics []copiedTopic) {
	for t, state := range mirrorstate.Topics(img) {
		if state.Mirror == s.name && state.IsCopying() && !s.deleted[t.ID] {
			topics = append(topics, copiedTopic{t, state})
		}
	}
	return topics
}

// syncs reports whether this broker does the periodic work.
func (s *Service) syncs(img *metadata.Image) bool {
	return clusterstate.FirstUnfenced(img) == s.cfg.Node
}

func (s *syncer) run(ctx context.Context) {
	defer s.rest()
	var nextPass time.Time
	poll := wait.NewBackoff(firstRetry, time.Second)
	for {
		d, _ := mirrorstate.Find(s.image.Load(), s.name)
		if d.Name == "" || d.Paused || !s.syncs(s.image.Load()) {
			s.rest()
			nextPass = time.Time{}
			if !wait.Sleep(ctx, min(s.cfg.SyncInterval, time.Second)) {
				return
			}
			continue
		}
		if !time.Now().Before(nextPass) {
			nextPass = time.Now().Add(s.cfg.SyncInterval)
			if s.pass(ctx, d) {
				poll.Reset()
			}
		}
		if s.round != nil {
			s.continueRound(ctx)
		}
		pause := time.Until(nextPass)
		if s.round != nil {
			pause = min(pause, poll.Next())
		}
		if !wait.Sleep(ctx, pause) {
			return
		}
	}
}

// pass does the work of one interval, and reports whether a new round has begun.
func (s *syncer) pass(ctx context.Context, d mirrorstate.Definition) bool {
	beganMs, before := s.cfg.Now().UnixMilli(), s.round
	c, err := s.source.describe(ctx, nil)
	if err != nil {
		s.note(ctx, &s.found.topicsFailure, err)
		return false
	}
	err = cmp.Or(s.passOverTopics(ctx, d, c), s.finishRecopies(ctx))
	s.note(ctx, &s.found.topicsFailure, err)
	if err == nil {
		s.update(func(f *findings) { f.topicsMs = beganMs })
	}
	s.passOverGroups(ctx, d, c)
	return s.round != before
}

// rest forgets everything, because another broker may do the work meanwhile.
func (s *syncer) rest() {
	s.source.close()
	for _, id := range slices.Sorted(maps.Keys(s.links)) {
		s.links[id].Close()
	}
	s.work = work{}
	s.update(func(f *findings) { *f = findings{topicsMs: f.topicsMs, offsetsMs: f.offsetsMs} })
}

func (s *syncer) update(change func(*findings)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.found)
}

func (s *syncer) status() findings {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.found
}

// note records the result of some work. It warns at the second failure in a row, because a single failure is
// normal while the source elects a leader or loads a coordinator.
func (s *syncer) note(ctx context.Context, streak *failure.Streak, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	streak.Set(err)
	if err != nil && streak.Count == 2 {
		failure.Warn(ctx, s.log).Err(err).Msg("cannot copy all topics, configs and group offsets; retrying")
	}
}

// firstError keeps the first of several errors, each of which concerns only a part of the work.
type firstError struct{ err error }

func (f *firstError) add(err error) {
	if f.err == nil {
		f.err = err
	}
}

// topicError names a topic, so only a principal that may describe that topic gets its text.
type topicError struct {
	topic string
	error
}

func (e topicError) Unwrap() error { return e.error }

func topicErrorf(topic, format string, args ...any) error {
	return topicError{topic, fmt.Errorf(format, args...)}
}

// problemOf returns the zero value for nil.
func problemOf(err error) mirrorstate.Problem {
	about, _ := errors.AsType[topicError](err)
	return mirrorstate.Problem{Topic: about.topic, Text: textOf(err)}
}

func problemsOf(errs []error) (problems []mirrorstate.Problem) {
	for _, err := range errs {
		problems = append(problems, problemOf(err))
	}
	return problems
}

var errNoResult = errors.New("the response has no result for it")
