package clientquota

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// maxReported bounds the label sets of one kind of quota.
const maxReported = 100

// Usage describes the clients that share one bucket, over the last window.
type Usage struct {
	// User and ClientID are empty where the quota does not distinguish them.
	User, ClientID string
	// Rate has the unit in which the quota is set.
	Rate float64
	// ThrottleMs is the average of the throttle times above zero.
	ThrottleMs float64
}

// Throttled returns how many requests, topics or connections a kind of quota has throttled.
func (q *Quotas) Throttled(kind Kind) int64 { return q.buckets[kind].throttled.Load() }

// Usage returns the busiest buckets of a kind. Their names are distinct and valid UTF-8.
func (q *Quotas) Usage(kind Kind) []Usage {
	bs := &q.buckets[kind]
	bs.mu.Lock()
	all := make(map[entity]bucket, len(bs.byHolder))
	for holder, b := range bs.byHolder {
		all[holder] = *b
	}
	bs.mu.Unlock()

	// After a change of quotas, buckets of two entities can have the same names.
	byName := make(map[[2]string]Usage, len(all))
	for holder, b := range all {
		name := [2]string{strings.ToValidUTF8(holder.user, "?"), strings.ToValidUTF8(holder.client, "?")}
		u := byName[name]
		u.User, u.ClientID = name[0], name[1]
		rate := b.used.BytesPerSecond()
		if kind == Request {
			u.Rate += rate / nanosPerPercent
		} else {
			u.Rate += rate
		}
		if b.throttles != nil {
			if n := b.throttles.BytesPerSecond(); n > 0 {
				u.ThrottleMs = max(u.ThrottleMs, b.throttledMs.BytesPerSecond()/n)
			}
		}
		byName[name] = u
	}
	busiest := slices.SortedFunc(maps.Values(byName), func(a, b Usage) int { return cmp.Compare(b.Rate, a.Rate) })
	return busiest[:min(len(busiest), maxReported)]
}
