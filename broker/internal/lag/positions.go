package lag

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/klamm/klamm/broker/coordinator/group"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// positionsTimeout bounds the wait for the group coordinator, and that for the share
// coordinators. Lag is overstated by what a group consumes between then and the reads.
const positionsTimeout = 2 * time.Second

// Position is how far a group has consumed a partition.
type Position struct {
	Partition int32
	// Offset is the committed offset, or the start offset of a share partition.
	Offset int64
	// Completed counts the records after Offset whose delivery to a share group is complete.
	Completed int64
}

// hasMembers is the time of the last activity of a group that has members.
const hasMembers = math.MaxInt64

// progress holds a group's positions in one topic.
type progress struct {
	group string
	topic *metadata.Topic
	// lastActiveMs is when the group last had a member or committed, or hasMembers.
	lastActiveMs int64
	// inactive is set if that was at least inactiveAfter ago, or if a mirror's source has deleted the topic.
	inactive  bool
	share     bool
	positions []Position
	unknown   bool // some position is
}

// listPositions returns the progress of the groups in all shards that respond. The offsets
// of share groups are still missing.
func (m *Monitor) listPositions(ctx context.Context, img *metadata.Image) (all []progress) {
	ctx, cancel := context.WithTimeout(ctx, positionsTimeout)
	defer cancel()
	calls := m.cfg.Groups.SubmitAll(group.ListOffsets{})
	byShard := make([][]group.GroupOffsets, len(calls))
	var waiting sync.WaitGroup
	for i, call := range calls { // concurrently, so that a slow shard costs only its own groups
		waiting.Go(func() {
			// A shard fails while it is loading, moving or unable to commit.
			if reply, err := call.Wait(ctx); err == nil {
				byShard[i] = reply.([]group.GroupOffsets)
			}
		})
	}
	waiting.Wait()
	now := time.Now()
	for _, g := range slices.Concat(byShard...) {
		all = appendProgress(all, g, img, now)
	}
	markKeptInactive(all, img)
	return all
}

// markKeptInactive marks the progress in mirrored topics that the source has deleted, whose offsets no longer move.
func markKeptInactive(all []progress, img *metadata.Image) {
	isKept := make(map[*metadata.Topic]bool)
	for i := range all {
		p := &all[i]
		if p.inactive {
			continue
		}
		if _, isKnown := isKept[p.topic]; !isKnown {
			isKept[p.topic] = mirrorstate.TopicOf(img, p.topic.Name).SourceDeleted
		}
		p.inactive = isKept[p.topic]
	}
}

// appendProgress splits a group's offsets, which are ordered by topic, and leaves out those
// of deleted topics.
func appendProgress(all []progress, g group.GroupOffsets, img *metadata.Image, now time.Time) []progress {
	first, share := len(all), g.Type == group.Share
	if g.Members > 0 {
		g.LastActiveMs = hasMembers
	}
	inactive := g.LastActiveMs <= now.Add(-inactiveAfter).UnixMilli()
	for _, o := range g.Offsets {
		topic, ok := img.Topic(o.Topic)
		if !ok || (o.ID != (protocol.UUID{}) && o.ID != topic.ID) || (o.Offset < 0 && !share) {
			continue
		}
		if len(all) == first || all[len(all)-1].topic.ID != topic.ID {
			all = append(all, progress{group: g.Group, topic: topic, lastActiveMs: g.LastActiveMs, inactive: inactive, share: share})
		}
		p := &all[len(all)-1]
		p.positions = append(p.positions, Position{Partition: o.Partition, Offset: o.Offset})
	}
	return all
}

// withinLimits selects the most recently active groups, and returns them in that order. Groups
// with members are ordered by name, so that their series do not come and go.
func withinLimits(all []progress, maxSeries int) (selected []progress) {
	slices.SortFunc(all, func(a, b progress) int {
		return cmp.Or(cmp.Compare(b.lastActiveMs, a.lastActiveMs), cmp.Compare(a.group, b.group), cmp.Compare(a.topic.Name, b.topic.Name))
	})
	positions := 0
	for _, p := range all {
		if len(selected) < maxSeries && positions+len(p.positions) <= maxPositions && len(p.group) <= maxGroupIDBytes {
			selected, positions = append(selected, p), positions+len(p.positions)
		}
	}
	return selected
}
