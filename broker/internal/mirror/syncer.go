package mirror

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/metadata"
)

// syncer does a mirror's periodic work, while this is the unfenced broker with the lowest ID.
type syncer struct {
	*mirror

	mu     sync.Mutex
	report mirrorstate.SyncReport
	// topicsFailure and offsetsFailure are those of the two kinds of work.
	topicsFailure, offsetsFailure failure.Streak
	waitingSince                  time.Time

	// Only run's goroutine uses these.
	source *source
	copier offsetCopier
}

func newSyncer(m *mirror) *syncer { return &syncer{mirror: m, source: newSource(m)} }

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
		if s.copier.round != nil {
			s.continueRound(ctx)
		}
		pause := time.Until(nextPass)
		if s.copier.round != nil {
			pause = min(pause, poll.Next())
		}
		if !wait.Sleep(ctx, pause) {
			return
		}
	}
}

// pass does the work of one interval, and reports whether a new round was due.
func (s *syncer) pass(ctx context.Context, d mirrorstate.Definition) bool {
	s.passOverTopics(ctx, d)
	s.dropHopelessRound(ctx)
	if s.copier.round != nil {
		return false
	}
	s.beginRound(ctx, d)
	return true
}

// rest forgets everything, because another broker may write other offsets meanwhile.
func (s *syncer) rest() {
	s.source.close()
	s.copier.close()
	s.copier = offsetCopier{}
	s.update(func(r *mirrorstate.SyncReport) {
		*r = mirrorstate.SyncReport{TopicsMs: r.TopicsMs, OffsetsMs: r.OffsetsMs}
		s.topicsFailure, s.offsetsFailure = failure.Streak{}, failure.Streak{}
	})
}

// update changes the report and the failures.
func (s *syncer) update(change func(*mirrorstate.SyncReport)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.report)
}

// note records the result of some work.
func (s *syncer) note(ctx context.Context, streak *failure.Streak, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if streak.Set(err) && ctx.Err() == nil {
		s.log.Warn().Err(err).Msg("cannot copy all topics, configs and group offsets; retrying")
	}
}

// firstError keeps the first of several errors, each of which concerns only a part of the work.
type firstError struct{ err error }

func (f *firstError) add(err error) {
	if f.err == nil {
		f.err = err
	}
}

// maxListed limits the lists of a report.
const maxListed = 100

func appendListed(list []string, item string) []string {
	if len(list) >= maxListed {
		return list
	}
	return append(list, item)
}

var errNoResult = errors.New("the response has no result for it")
