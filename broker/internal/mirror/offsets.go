package mirror

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/cluster/mirrorgroups"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/metadata"
)

// A round takes the positions of the source's groups first, and then its end offsets. It writes the
// positions once the last stable offsets here have reached those ends. So whatever an application had
// produced before it committed an offset is here, and a consumer that continues from it skips no input.
type round struct {
	beganMs int64
	// positions are those that differ here, and ends the high watermarks that the source had afterwards.
	positions mirrorgroups.Positions
	ends      map[string][]int64
	topics    []copiedTopic
	// err is why some positions are missing.
	err error
}

// passOverGroups compares the groups of both clusters, and begins a round unless one is still waiting.
func (s *syncer) passOverGroups(ctx context.Context, d mirrorstate.Definition, c cluster) {
	img := s.image.Load()
	next := &round{beganMs: s.cfg.Now().UnixMilli(), topics: s.copiedTopics(img)}
	s.groups, next.err = s.compareGroups(ctx, img, d, c, next.topics)
	next.positions = s.groups.differences(img)
	firstCopies := slices.DeleteFunc(slices.Clone(next.topics), func(t copiedTopic) bool { return t.state.CaughtUp })
	var ends sourceEnds
	var leaders leaderReports
	if s.round != nil || len(next.positions)+len(firstCopies) > 0 {
		var err error
		ends, err = s.readRunningEnds(ctx, next.topics)
		if err != nil {
			s.note(ctx, &s.found.offsetsFailure, err)
			return // a waiting round can still end without the source
		}
	}
	if len(firstCopies) > 0 {
		leaders = s.askLeaders(ctx, img)
	}
	next.err = cmp.Or(next.err, s.continueFirstCopies(ctx, img, firstCopies, ends, leaders))
	if s.round != nil {
		// A new round would not wait for a deleted topic either, but would begin the wait for all others again.
		maps.DeleteFunc(s.round.ends, func(topic string, _ []int64) bool { return ends.lacks(topic) })
	}
	if s.round == nil || s.round.isHopeless(ends) {
		next.setEnds(ends)
		s.round = next
	}
}

// setEnds gives the positions up if a topic's ends are unknown, because any group may have written to that topic.
func (r *round) setEnds(ends sourceEnds) {
	for _, t := range r.topics {
		if err := ends.failed[t.Name]; err != nil && t.state.CaughtUp && len(r.positions) > 0 {
			r.positions, r.err = nil, err
		}
	}
	if len(r.positions) > 0 {
		r.ends = ends.byTopic
	}
}

// isHopeless reports whether the round waits for records that the source no longer has.
func (r *round) isHopeless(now sourceEnds) bool {
	return slices.ContainsFunc(r.topics, func(t copiedTopic) bool { return now.hasLost(t.Name, r.ends[t.Name]) })
}

// continueRound writes the positions if the partitions have got far enough.
func (s *syncer) continueRound(ctx context.Context) {
	r, img := s.round, s.image.Load()
	var leaders leaderReports
	if len(r.ends) > 0 {
		leaders = s.askLeaders(ctx, img)
	}
	ready := make(map[string]bool)
	var waiting mirrorstate.Problem
	for _, t := range r.topics {
		if now, _ := img.Topic(t.Name); now == nil || now.ID != t.ID {
			continue // it was deleted here, so a new round would not wait for it either
		}
		state := mirrorstate.TopicOf(img, t.Name)
		if !state.IsCopying() {
			// A failover closes topics one by one, and this one may lack the output behind the others' offsets.
			s.round = nil
			return
		}
		if r.ends[t.Name] == nil {
			continue
		}
		reason := whyBehind(img, t.Name, state, r.ends[t.Name], leaders)
		ready[t.Name] = reason == "" && state.TakesRounds() && s.groups.topics[t.Name] != ""
		if state.CaughtUp && reason != "" && waiting.Text == "" {
			waiting = mirrorstate.Problem{Topic: t.Name, Text: reason}
		}
	}
	s.update(func(f *findings) {
		if f.waiting.Text == "" {
			f.waitingSince = time.Now()
		}
		f.waiting = waiting
	})
	if waiting.Text == "" {
		s.endRound(ctx, img, ready)
	}
}

func (s *syncer) endRound(ctx context.Context, img *metadata.Image, ready map[string]bool) {
	r := s.round
	s.round = nil
	maps.DeleteFunc(r.positions, func(key mirrorgroups.Key, _ mirrorgroups.Position) bool {
		return !ready[key.Topic] || !advances(img, key)
	})
	err := cmp.Or(r.err, s.writePositions(ctx, img, r.positions))
	s.note(ctx, &s.found.offsetsFailure, err)
	if err == nil {
		s.update(func(f *findings) { f.offsetsMs = r.beganMs })
	}
}

// advances reports whether a position can follow the source's. In a stopped partition, the offsets have another meaning there.
func advances(img *metadata.Image, key mirrorgroups.Key) bool {
	_, exists := img.Partition(key.TopicPartition())
	return exists && mirrorstate.Stopped.Of(img, key.Topic, key.Partition) == ""
}
