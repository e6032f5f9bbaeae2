package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/metadata"
)

// reportLeftBehind finds what the source has and the mirror does not copy. It records in the metadata what a failover
// must say, because the source is then down, and this broker may have restarted.
func (s *syncer) reportLeftBehind(ctx context.Context, img *metadata.Image, d mirrorstate.Definition, c cluster, uncreated, refusals []mirrorstate.Problem) error {
	var recreated, late []mirrorstate.Problem
	var promoted []*kmsg.MetadataResponseTopic
	for t, state := range mirrorstate.Topics(img) {
		theirs, err := c.topic(t.Name, state.SourceID)
		isRecreated := errors.Is(err, errTopicGone) && !errors.Is(err, errTopicMissing)
		switch {
		case state.Mirror != s.name:
		case state.State == mirrorstate.Promoted && err == nil:
			promoted = append(promoted, theirs)
		case state.State == mirrorstate.Promoted && isRecreated:
			late = append(late, aboutTopic(t.Name, "the source has deleted the topic %s and created it again, so all of its records are only there"))
		case state.IsCopying() && isRecreated:
			recreated = append(recreated, aboutTopic(t.Name, "the source has deleted the topic %s and created it again, so the copy is that of the earlier topic"))
		}
	}
	conflicts, later := s.findUncopiedTopics(img, d, c)
	for _, name := range later {
		late = append(late, aboutTopic(name, "the topic %s is only on the source"))
	}
	// The record keeps only the first problems, so it begins with the topics of which a failover has nothing.
	known := slices.Clone(uncreated)
	for _, name := range conflicts {
		known = append(known, aboutTopic(name, "the topic %s is not copied, because another topic here has its name"))
	}
	known = append(known, recreated...)
	found := s.status() // the coordinators record the conflicts of groups
	if s.hasFailedAgain(found.offsetsFailure) {
		known = append(known, problemOf(found.offsetsError()))
	}
	known = slices.Concat(known, refusals, found.uncopiedGroups)
	ends := s.readEnds(ctx, c, promoted)
	late = append(findLateWrites(img, ends), late...)
	s.update(func(f *findings) {
		f.conflicts, f.lateWrites, f.uncreated, f.refusals = conflicts, late, uncreated, refusals
	})
	failed := firstError{s.recordProblems(ctx, img, known)}
	for _, t := range promoted {
		failed.add(ends.failed[*t.Topic])
	}
	return failed.err
}

func aboutTopic(topic, format string) mirrorstate.Problem {
	return mirrorstate.Problem{Topic: topic, Text: fmt.Sprintf(format, topic)}
}

// findUncopiedTopics returns the source's topics whose names are taken here, and those that it has got too late
// for a promotion of all topics.
func (s *syncer) findUncopiedTopics(img *metadata.Image, d mirrorstate.Definition, c cluster) (conflicts, later []string) {
	watches := d.Watcher()
	for _, name := range slices.Sorted(maps.Keys(c.topics)) {
		_, exists := img.Topic(name)
		switch {
		case c.topics[name].IsInternal || !watches(name) || mirrorstate.WasPromoted(img, s.name, name):
		case exists && mirrorstate.TopicOf(img, name).Mirror != s.name:
			conflicts = append(conflicts, name)
		case !exists && d.Topics == "":
			later = append(later, name)
		}
	}
	return conflicts, later
}

// findLateWrites names the offsets of promoted topics that consumers may get only from the source. klamm cannot
// keep producers from writing there, or from committing a transaction that a failover has aborted here.
func findLateWrites(img *metadata.Image, ends sourceEnds) (late []mirrorstate.Problem) {
	for _, topic := range slices.Sorted(maps.Keys(ends.byTopic)) {
		for index, end := range ends.byTopic[topic] {
			from := mirrorstate.SharedUntil(func(n mirrorstate.Note) string { return n.Of(img, topic, int32(index)) })
			if end > from {
				late = append(late, mirrorstate.Problem{Topic: topic, Text: fmt.Sprintf("%s-%d has the offsets %d to %d only on the source", topic, index, from, end-1)})
			}
		}
	}
	return late
}

func (s *syncer) recordProblems(ctx context.Context, img *metadata.Image, problems []mirrorstate.Problem) error {
	recorded := []mirrorstate.Problem{} // null would leave the list as it is
	for _, p := range problems[:min(len(problems), mirrorstate.MaxProblems)] {
		p.Group, p.Text = shortened(p.Group), shortened(p.Text)
		recorded = append(recorded, p)
	}
	if more := len(problems) - len(recorded); more > 0 {
		recorded = append(recorded, mirrorstate.Problem{Text: fmt.Sprintf("there were %d more problem(s)", more)})
	}
	if slices.Equal(recorded, mirrorstate.KnownProblems(img, s.name)) {
		return nil
	}
	return s.send(ctx, mirrorstate.Change{Problems: &recorded})
}

// shortened returns a text that fits into a record, and that JSON keeps as it is.
func shortened(text string) string {
	return strings.ToValidUTF8(text[:min(len(text), mirrorstate.MaxNoteBytes)], "?")
}
