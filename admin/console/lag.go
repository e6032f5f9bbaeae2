package console

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/base/wait"
)

// The limits of the lag history: an hour at the default interval, in under 10 MB.
const (
	maxLagSamples    = 360
	maxSampledGroups = 1000
)

// lagSample is a group's total lag, or -1 if a part of it was unknown.
type lagSample struct{ timeMs, lag int64 }

// lagHistory holds the recent samples of each group.
type lagHistory struct {
	mu     sync.Mutex
	groups map[string][]lagSample // oldest first
}

func (c *Console) sampleLag(ctx context.Context) {
	for {
		// An error leaves a gap in the charts, and the pages report their own.
		groups, err := c.cfg.Cluster.DescribeGroups(ctx)
		c.lags.add(time.Now(), groups, err == nil)
		if !wait.Sleep(ctx, c.cfg.SampleInterval) {
			return
		}
	}
}

// add records one round of samples. If the list is complete, it forgets all other groups.
func (h *lagHistory) add(now time.Time, groups []*admin.Group, complete bool) {
	lags := make(map[string]int64, len(groups))
	for _, g := range groups {
		if lags[g.ID] = g.Lag; len(g.Problems) > 0 {
			lags[g.ID] = -1
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.groups == nil {
		h.groups = map[string][]lagSample{}
	}
	maps.DeleteFunc(h.groups, func(id string, _ []lagSample) bool {
		_, listed := lags[id]
		return complete && !listed
	})
	for _, g := range groups {
		if _, known := h.groups[g.ID]; !known && len(h.groups) < maxSampledGroups {
			h.groups[g.ID] = nil
		}
	}
	for id, samples := range h.groups {
		lag, listed := lags[id]
		if !listed {
			lag = -1
		}
		if len(samples) == maxLagSamples {
			samples = slices.Delete(samples, 0, 1)
		}
		h.groups[id] = append(samples, lagSample{now.UnixMilli(), lag})
	}
}

func (h *lagHistory) of(group string) []lagSample {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.groups[group])
}
