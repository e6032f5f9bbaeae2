package console

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	g "maragu.dev/gomponents"
)

// maxSamples limits a trend to an hour at the default interval, and to 6 KiB.
const maxSamples = 360

// trendKind is a figure that is followed over time.
type trendKind int8

const (
	clusterRate trendKind = iota
	clusterLag
	topicRate
	topicLag
	groupRate
	groupLag
)

// trendKey names a figure of the cluster, a topic or a group.
type trendKey struct {
	kind trendKind
	name string
}

type trend struct {
	samples  []sample // oldest first
	lastLook int64    // a value of trends.looks, or 0 if no page has shown it
}

// trends follows a figure from the time when a page first shows it. Beyond its limit, it forgets the one
// that no page has shown for the longest time. The cluster's own figures are always followed.
type trends struct {
	limit int

	mu       sync.Mutex
	followed map[trendKey]*trend
	looks    int64
}

func newTrends(limit int) *trends {
	return &trends{limit: limit, followed: map[trendKey]*trend{
		{kind: clusterRate}: {lastLook: math.MaxInt64},
		{kind: clusterLag}:  {lastLook: math.MaxInt64},
	}}
}

// look returns the samples of a figure, and follows it from now on.
func (all *trends) look(kind trendKind, name string) []sample {
	all.mu.Lock()
	defer all.mu.Unlock()
	t := all.followed[trendKey{kind, name}]
	if t == nil {
		all.makeRoomLocked()
		t = new(trend)
		all.followed[trendKey{kind, strings.Clone(name)}] = t // the name may be a part of a long URL
	}
	all.looks++
	t.lastLook = max(t.lastLook, all.looks)
	return slices.Clone(t.samples)
}

func (all *trends) makeRoomLocked() {
	if len(all.followed) >= all.limit {
		delete(all.followed, slices.MinFunc(slices.Collect(maps.Keys(all.followed)), func(a, b trendKey) int {
			return cmp.Compare(all.followed[a].lastLook, all.followed[b].lastLook)
		}))
	}
}

// offer follows a figure before any page has shown it, if there is room.
func (all *trends) offer(kind trendKind, name string) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if key := (trendKey{kind, name}); all.followed[key] == nil && len(all.followed) < all.limit {
		all.followed[key] = new(trend)
	}
}

// record adds a sample to each followed figure of a kind. It forgets those whose topic or group is gone.
func (all *trends) record(kind trendKind, now time.Time, measure func(name string) (value float64, isGone bool)) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for key, t := range all.followed {
		if key.kind != kind {
			continue
		}
		switch value, isGone := measure(key.name); {
		case isGone:
			delete(all.followed, key)
		case value != unknown || len(t.samples) > 0:
			t.add(sample{now.UnixMilli(), value})
		}
	}
}

func (t *trend) add(s sample) {
	switch len(t.samples) {
	case 0:
		t.samples = make([]sample, 0, maxSamples)
	case maxSamples:
		t.samples = slices.Delete(t.samples, 0, 1)
	}
	t.samples = append(t.samples, s)
}

func (v *viewer) trendChart(kind trendKind, name, label string) g.Node {
	if chart := plot(v.trends.look(kind, name)); chart != nil {
		return chart.withAxes(label)
	}
	condition := choose(kind == topicLag, "a group that "+v.principal()+" may describe reads the topic", "the figure is known")
	return empty("The chart appears after two samples in which " + condition + ". One is taken every " + v.cfg.SampleInterval.String() + ".")
}

func (v *viewer) trendCard(kind trendKind, name, heading, remark string) g.Node {
	return card(cardTop(heading, remark, "", ""), v.trendChart(kind, name, heading+" over time"))
}
