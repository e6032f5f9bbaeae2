package backups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/klamm/klamm/admin/internal/remotecheck"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/protocol"
)

const (
	// maxSkipped limits the skipped points that a Choice names.
	maxSkipped = 10
	// maxMetadataSteps limits the changes of metadata through which Namesakes and Dependencies look back.
	maxMetadataSteps = 200
)

// Query describes the point that a restore wants.
type Query struct {
	// At is the latest time, unless it is zero.
	At time.Time
	// Topics must all be in the point.
	Topics         []string
	AllowNonAtomic bool
	// Needs selects the topics whose objects must exist.
	Needs func(topic string) bool
}

// Choice is a point, and the reasons against the newer ones.
type Choice struct {
	Point   *point.Point
	Skipped []string
	// Warnings are about the points' times, and about newer points that have lost objects.
	Warnings []string
	skipped  int
	// advice names the ways to restore the newest point that has lost objects.
	advice string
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
	ids, warnings, err := s.until(ctx, q.At)
	c.Warnings = warnings
	if err != nil {
		return c, err
	}
	checker, topicIDs := &remotecheck.Points{Backup: s.Backup, Includes: q.Needs}, make(map[string]string)
	for ; len(ids) > 0; ids = ids[1:] {
		p, err := s.Backup.ReadCandidate(ctx, ids[0])
		if remote.IsLost(err) {
			c.skip(ids[0], err.Error())
			continue
		} else if err != nil {
			return c, err
		}
		for _, name := range q.Topics {
			if t := Named(p, name); t != nil && topicIDs[name] == "" {
				topicIDs[name] = t.ID
			}
		}
		switch {
		case slices.ContainsFunc(q.Topics, func(name string) bool { return p.Topic(topicIDs[name]) == nil }):
			ids = ids[s.lastAlike(ctx, ids, p):]
		case !p.ID.Atomic && !q.AllowNonAtomic:
			c.skip(p.ID, "it is not atomic, and so needs --allow-non-atomic")
		default:
			lost, err := checker.Check(ctx, p)
			if err == nil && len(lost) > 0 && c.advice == "" {
				c.advice, err = s.advise(ctx, checker, p, lost)
			}
			if err != nil {
				return c, err
			}
			if len(lost) > 0 {
				c.skip(p.ID, lost[0].Message)
				continue
			}
			c.Point = p
			if c.advice != "" {
				c.Warnings = append(c.Warnings, c.advice)
			}
			return c, nil
		}
	}
	return c, s.refusal(q, c, topicIDs)
}

// refusal says why no point fits. topicIDs has the topics of the query that some point has.
func (s Store) refusal(q Query, c Choice, topicIDs map[string]string) error {
	text := fmt.Sprintf("no recovery point of store %s can be restored", s.ID)
	if i := slices.IndexFunc(q.Topics, func(name string) bool { return topicIDs[name] == "" }); i >= 0 {
		text = fmt.Sprintf("no recovery point of store %s has a topic %q", s.ID, q.Topics[i])
	} else if len(q.Topics) > 1 && c.skipped == 0 {
		text = fmt.Sprintf("no recovery point of store %s has all of these topics; restore them separately, or choose a point with --at", s.ID)
	}
	if !q.At.IsZero() {
		text = "up to " + grammar.FormatTime(q.At.UnixMilli()) + ", " + text
	}
	for _, reason := range c.Skipped {
		text += "\n  skipped " + termsafe.Line(reason)
	}
	for _, note := range append(c.Warnings, c.advice) {
		if note != "" {
			text += "\n" + termsafe.Line(note)
		}
	}
	return errors.New(text)
}

// advise names the ways to restore a point that has lost objects, unless its metadata is among them.
// It fails if the point needs a store that is elsewhere, because an older point is then a needless loss.
func (s Store) advise(ctx context.Context, checker *remotecheck.Points, p *point.Point, lost []remotecheck.Lost) (string, error) {
	if lost[0].Key == s.Backup.DataKey(p.Metadata.Object) {
		return "", nil
	}
	var damaged, flags []string
	for _, t := range p.Topics {
		found, err := checker.Check(ctx, &point.Point{ID: p.ID, Metadata: p.Metadata, Topics: []point.Topic{t}})
		if err != nil {
			return "", err
		}
		if len(found) > 0 {
			damaged = append(damaged, t.Name)
		}
	}
	slices.Sort(damaged)
	for _, name := range damaged[:min(len(damaged), maxSkipped)] {
		if !protocol.IsInternalTopic(name) {
			flags = append(flags, "--skip-topic "+name)
		} else if !slices.Contains(flags, "--skip-groups") {
			flags = append(flags, "--skip-groups")
		}
	}
	if len(damaged) > maxSkipped {
		flags = append(flags, "...")
	}
	when := grammar.FormatTime(p.ID.TimeMs)
	ways := fmt.Sprintf("--accept-missing restores all that is intact and lists the missing offsets, and %s leaves the damaged topics out", strings.Join(flags, " "))
	looked := make(map[string]bool)
	for _, l := range lost {
		folder, _, _ := strings.Cut(l.Key, "/")
		if looked[folder] {
			continue
		}
		looked[folder] = true
		if other, err := s.absentStore(ctx, l.Key); err != nil {
			return "", err
		} else if other != "" {
			return "", fmt.Errorf("the point of %s needs segments of store %s, from which a restore was still copying, but the bucket has no such store; "+
				"copy the folder %[2]s to %s\nif that store is lost, %s; klamm backup status lists the points that need it, and --at takes an earlier one", when, other, s.URL, termsafe.Line(ways))
		}
	}
	return fmt.Sprintf("the point of %s has lost objects of %d topic(s); %s", when, len(damaged), ways), nil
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
		if steps == maxMetadataSteps || (err != nil && !remote.IsLost(err)) {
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
