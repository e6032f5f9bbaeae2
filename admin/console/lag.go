package console

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/base/wait"
)

// The limits of the lag history: an hour at the default interval, in under 10 MB.
const (
	maxSamples       = 360
	maxSampledGroups = 1000
)

// groupLag is a group in the newest sample.
type groupLag struct{ id, state, text string }

// lagSummary is the newest sample of all groups.
type lagSummary struct {
	worst []groupLag // at most overviewRows, the most lag first
	total int64
	// complete is set if all groups were listed, and partial if the total leaves out partitions.
	complete, partial bool
}

func summarize(groups []*admin.Group, complete bool) lagSummary {
	s := lagSummary{complete: complete, partial: !complete}
	for _, d := range slices.SortedStableFunc(slices.Values(groups), func(a, b *admin.Group) int { return cmp.Compare(b.Lag, a.Lag) }) {
		s.total, s.partial = s.total+d.Lag, s.partial || lagIsPartial(d)
		if len(s.worst) < overviewRows {
			s.worst = append(s.worst, groupLag{d.ID, d.State, totalLag(d)})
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

// lagHistory holds the recent samples of each group.
type lagHistory struct {
	mu     sync.Mutex
	groups map[string][]sample // oldest first. A lag is unknown if a part of it is.
	latest lagSummary
}

func (v *viewer) sampleLag(ctx context.Context) {
	for {
		// An error leaves a gap in the charts, and the pages report their own.
		groups, err := v.cluster.DescribeGroups(ctx)
		v.lags.add(time.Now(), groups, err == nil)
		if !wait.Sleep(ctx, v.cfg.SampleInterval) {
			return
		}
	}
}

// add records one round of samples. If the list is complete, it forgets all other groups.
func (h *lagHistory) add(now time.Time, groups []*admin.Group, complete bool) {
	lags := make(map[string]int64, len(groups))
	for _, d := range groups {
		if lags[d.ID] = d.Lag; len(d.Problems) > 0 {
			lags[d.ID] = -1
		}
	}
	latest := summarize(groups, complete)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.latest = latest
	if h.groups == nil {
		h.groups = map[string][]sample{}
	}
	maps.DeleteFunc(h.groups, func(id string, _ []sample) bool {
		_, listed := lags[id]
		return complete && !listed
	})
	for _, d := range groups {
		if _, known := h.groups[d.ID]; !known && len(h.groups) < maxSampledGroups {
			h.groups[d.ID] = nil
		}
	}
	for id, samples := range h.groups {
		lag, listed := lags[id]
		if !listed {
			lag = -1
		}
		if len(samples) == maxSamples {
			samples = slices.Delete(samples, 0, 1)
		}
		h.groups[id] = append(samples, sample{now.UnixMilli(), lag})
	}
}

func (h *lagHistory) of(group string) []sample {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.groups[group])
}

func (h *lagHistory) summary() lagSummary {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.latest
}
