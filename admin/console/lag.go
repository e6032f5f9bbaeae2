package console

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin"
)

// laggingGroup is a group in the newest sample.
type laggingGroup struct{ id, state, text string }

// lagSummary is the newest sample of all groups.
type lagSummary struct {
	worst  []laggingGroup // at most overviewRows, in the order of activity.sort
	groups int
	total  int64
	active activity
	// complete is set if all groups were listed, and partial if the total leaves out partitions.
	complete, partial bool
}

// activeFor is how long a group counts as active after it had a member or its offsets moved.
const activeFor = 24 * time.Hour

// activity holds what the samples have shown of each group. Kafka's protocol does not tell when a
// group last committed. A map is not modified once it is built.
type activity map[string]groupActivity

type groupActivity struct {
	reached progress
	// last is the time of the last sample with members or with moved offsets. It is zero after activeFor.
	last time.Time
}

// next returns the activity after a sample. If the list is complete, it forgets all other groups.
func (a activity) next(now time.Time, groups []*admin.Group, complete bool) activity {
	next := make(activity, len(groups))
	if !complete {
		maps.Copy(next, a)
	}
	for _, d := range groups {
		seen, isKnown := a[d.ID]
		reached := choose(len(d.Problems) == 0, progressOf(d), seen.reached)
		switch {
		case len(d.Members) > 0, isKnown && seen.reached.partitions > 0 && reached != seen.reached:
			seen.last = now
		case now.Sub(seen.last) >= activeFor:
			seen.last = time.Time{}
		}
		next[d.ID] = groupActivity{reached, seen.last}
	}
	return next
}

// sort puts the active groups first, because the lag of an abandoned group only grows. Among the
// active groups and among the others, the most lag comes first.
func (a activity) sort(groups []*admin.Group) {
	rank := func(d *admin.Group) int { return choose(len(d.Members) > 0 || !a[d.ID].last.IsZero(), 0, 1) }
	slices.SortStableFunc(groups, func(x, y *admin.Group) int { return cmp.Or(rank(x)-rank(y), cmp.Compare(y.Lag, x.Lag)) })
}

// summarize takes the groups in the order of activity.sort.
func summarize(groups []*admin.Group, complete bool) lagSummary {
	s := lagSummary{groups: len(groups), complete: complete, partial: !complete}
	for _, d := range groups {
		s.total, s.partial = s.total+d.Lag, s.partial || lagIsPartial(d)
		if len(s.worst) < overviewRows {
			s.worst = append(s.worst, laggingGroup{d.ID, d.State, totalLag(d)})
		}
	}
	return s
}

func (s lagSummary) text() g.Node {
	if !s.complete && len(s.worst) == 0 {
		return g.Text("–")
	}
	return group(g.If(s.partial, el("small", "at least ")), number(s.total))
}

// progress is the sum of a group's offsets, and the number of partitions that have one.
type progress struct {
	offsets    int64
	partitions int
}

func progressOf(d *admin.Group) (sum progress) {
	for _, p := range d.Partitions {
		if p.Offset >= 0 {
			sum = progress{sum.offsets + p.Offset, sum.partitions + 1}
		}
	}
	return sum
}

// lagSampler turns descriptions of all groups into trends. It belongs to one goroutine.
type lagSampler struct {
	trends *trends
	// before has the progress that the groups with a followed rate had at the time of the last sample.
	before map[string]progress
	time   time.Time
	active activity
}

func (v *viewer) sampleLag(ctx context.Context) {
	sampler := lagSampler{trends: v.trends}
	var watch *admin.GroupWatch
	var watchedSince time.Time
	v.keepSampling(ctx, func() time.Duration {
		if time.Since(watchedSince) > deniedPause {
			watch, watchedSince = v.cluster.WatchGroups(), time.Now()
		}
		// An error leaves a gap in the charts, and the pages report their own.
		groups, err := watch.Describe(ctx)
		v.lags.Store(new(sampler.add(time.Now(), groups, err == nil)))
		return v.cfg.SampleInterval
	})
}

// add records one round of samples, and returns their summary. If the list is complete, it forgets
// all other groups. A lag is unknown if a part of it is.
func (s *lagSampler) add(now time.Time, groups []*admin.Group, complete bool) lagSummary {
	s.active, groups = s.active.next(now, groups, complete), slices.Clone(groups)
	s.active.sort(groups)
	byID, total, isTotalKnown := make(map[string]*admin.Group, len(groups)), int64(0), complete
	for _, d := range groups {
		byID[d.ID], total = d, total+d.Lag
		isTotalKnown = isTotalKnown && len(d.Problems) == 0
		s.trends.offer(groupLag, d.ID)
	}
	recordGroups := func(kind trendKind, measure func(*admin.Group) float64) {
		s.trends.record(kind, now, func(id string) (float64, bool) {
			d := byID[id]
			if d == nil || len(d.Problems) > 0 {
				return unknown, d == nil && complete
			}
			return measure(d), false
		})
	}
	recordGroups(groupLag, func(d *admin.Group) float64 { return float64(d.Lag) })
	reached := make(map[string]progress)
	recordGroups(groupRate, func(d *admin.Group) float64 {
		reached[d.ID] = progressOf(d)
		return s.rateOf(d.ID, reached[d.ID], now)
	})
	s.before, s.time = reached, now

	ofTopics := greatestLags(groups)
	s.trends.record(topicLag, now, func(topic string) (float64, bool) {
		lag, hasGroup := ofTopics[topic]
		return choose(complete && hasGroup, float64(lag), unknown), false
	})
	s.trends.record(clusterLag, now, func(string) (float64, bool) { return choose(isTotalKnown, float64(total), unknown), false })

	summary := summarize(groups, complete)
	summary.active = s.active
	return summary
}

// rateOf is unknown across a first commit in a partition and across a rewind, which are no consumption.
func (s *lagSampler) rateOf(group string, reached progress, now time.Time) float64 {
	before, ok := s.before[group]
	if !ok || before.partitions != reached.partitions || before.offsets > reached.offsets {
		return unknown
	}
	return float64(reached.offsets-before.offsets) / now.Sub(s.time).Seconds()
}

// greatestLags returns, for each topic, the lag of the group that is furthest behind in it.
func greatestLags(groups []*admin.Group) map[string]int64 {
	greatest := make(map[string]int64)
	for _, d := range groups {
		lags := make(map[string]int64)
		for _, p := range d.Partitions {
			lags[p.Topic] += max(0, p.Lag)
		}
		for topic, lag := range lags {
			isKnown := len(d.Problems) == 0 && greatest[topic] != unknown
			greatest[topic] = choose(isKnown, max(greatest[topic], lag), unknown)
		}
	}
	return greatest
}
