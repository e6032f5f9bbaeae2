package backups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/klamm/klamm/admin/internal/remotecheck"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/point"
)

const (
	// maxSkipped limits the skipped points that a Choice names.
	maxSkipped = 10
	// maxNamesakeSteps limits the changes of metadata through which Namesakes looks back.
	maxNamesakeSteps = 200
)

// Query describes the point that a restore wants.
type Query struct {
	// At is the latest time, unless it is zero.
	At time.Time
	// Topic must be in the point, unless it is empty.
	Topic          string
	AllowNonAtomic bool
	// Needs selects the topics whose objects must exist.
	Needs func(topic string) bool
}

// Choice is a point, and the reasons against the newer ones.
type Choice struct {
	Point   *point.Point
	Skipped []string
	skipped int
}

func (c *Choice) skip(id point.ID, reason string) {
	if c.skipped++; c.skipped <= maxSkipped {
		c.Skipped = append(c.Skipped, grammar.FormatTime(id.TimeMs)+": "+reason)
	} else {
		c.Skipped = append(c.Skipped[:maxSkipped], fmt.Sprintf("%d more, back to %s", c.skipped-maxSkipped, grammar.FormatTime(id.TimeMs)))
	}
}

// Named returns the topic of a point that has a name, or nil.
func Named(p *point.Point, name string) *point.Topic {
	if i := slices.IndexFunc(p.Topics, func(t point.Topic) bool { return t.Name == name }); i >= 0 {
		return &p.Topics[i]
	}
	return nil
}

// Choose returns the newest point that fits. It never falls back to an earlier topic of the same name.
func (s Store) Choose(ctx context.Context, q Query) (c Choice, _ error) {
	ids, err := s.Until(q.At)
	if err != nil {
		return c, err
	}
	checker, topicID := &remotecheck.Points{Backup: s.Backup, Includes: q.Needs}, ""
	for ; len(ids) > 0; ids = ids[1:] {
		p, err := s.Backup.Read(ctx, ids[0])
		if remote.IsLost(err) {
			c.skip(ids[0], err.Error())
			continue
		} else if err != nil {
			return c, err
		}
		if t := Named(p, q.Topic); t != nil && topicID == "" {
			topicID = t.ID
		}
		switch {
		case q.Topic != "" && p.Topic(topicID) == nil:
			ids = ids[s.lastAlike(ctx, ids, p):]
		case !p.ID.Atomic && !q.AllowNonAtomic:
			c.skip(p.ID, "it is not atomic, and so needs --allow-non-atomic")
		default:
			lost, err := checker.Check(ctx, p)
			if err != nil || len(lost) == 0 {
				c.Point = p
				return c, err
			}
			c.skip(p.ID, lost[0].Message)
		}
	}
	text := fmt.Sprintf("no recovery point of store %s can be restored", s.ID)
	if q.Topic != "" && topicID == "" {
		text = fmt.Sprintf("no recovery point of store %s has a topic %q", s.ID, q.Topic)
	}
	if !q.At.IsZero() {
		text = "up to " + grammar.FormatTime(q.At.UnixMilli()) + ", " + text
	}
	for _, reason := range c.Skipped {
		text += "\n  skipped " + termsafe.Line(reason)
	}
	return c, errors.New(text)
}

// lastAlike returns the index of the oldest point that shares its metadata, and so its topics, with
// p, which is the first. It reads a logarithmic number of points.
func (s Store) lastAlike(ctx context.Context, ids []point.ID, p *point.Point) int {
	differs := func(i int) bool {
		if i >= len(ids) {
			return true
		}
		other, err := s.Backup.Read(ctx, ids[i]) // the caller meets the error again if it matters
		return err != nil || other.Metadata.Object != p.Metadata.Object
	}
	alike, step := 0, 1
	for ; !differs(alike + step); step *= 2 {
		alike += step
	}
	return alike + sort.Search(step-1, func(i int) bool { return differs(alike + 1 + i) })
}

// Namesakes describes the other topics that had a topic's name before a point.
func (s Store) Namesakes(ctx context.Context, from point.ID, topic *point.Topic) (notes []string) {
	ids, _ := s.Until(from.Time()) // it has that point
	seen := map[string]bool{topic.ID: true}
	for steps := 0; len(ids) > 0; steps, ids = steps+1, ids[1:] {
		p, err := s.Backup.Read(ctx, ids[0])
		if steps == maxNamesakeSteps || err != nil && !remote.IsLost(err) {
			return append(notes, fmt.Sprintf("the points up to %s were not searched for an earlier topic %q", grammar.FormatTime(ids[0].TimeMs), topic.Name))
		} else if err != nil {
			continue
		}
		if t := Named(p, topic.Name); t != nil && !seen[t.ID] {
			seen[t.ID] = true
			notes = append(notes, fmt.Sprintf("an earlier topic %q had the ID %s; --at %s restores that one", t.Name, t.ID, grammar.FormatTime(p.ID.TimeMs)))
		}
		ids = ids[s.lastAlike(ctx, ids, p):]
	}
	return notes
}
