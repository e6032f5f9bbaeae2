package backup

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/protocol"
)

// recopy is a new copy of a large compacted log. It runs beside the rounds, one of which adopts it.
type recopy struct {
	cut     *cut
	backup  point.Backup
	timeMs  int64 // of the round that has asked for it
	from    int64
	dropped chan struct{}

	// Guarded by Service.mu. end is 0 until the copy begins, and result nil until it has ended.
	end    int64
	result *point.Partition
}

// obsolete reports whether a point has adopted the copy, or lets its objects be deleted.
func (c *recopy) obsolete(p *point.Point) bool {
	return p.SettledMs > c.timeMs || p.Partition(c.cut.TopicID, c.cut.Index).CopiedMs >= c.timeMs
}

func (s *Service) dropRecopiesLocked(drop func(*recopy) bool) {
	maps.DeleteFunc(s.recopies, func(_ key, c *recopy) bool {
		if drop(c) {
			close(c.dropped)
		}
		return wait.IsClosed(c.dropped)
	})
}

// attachRecopiesLocked gives a round the finished copies, and drops those of other leaders' partitions.
func (s *Service) attachRecopiesLocked(r *round) {
	wanted := make(map[*recopy]bool)
	for _, now := range r.cuts {
		if c := s.recopies[now.key]; c != nil && c.cut.Log == now.Log && c.cut.Truncations == now.Truncations && !c.obsolete(r.previous) && !r.Excluded[now.TopicID] {
			wanted[c], now.recopied = true, c.result
		}
	}
	s.dropRecopiesLocked(func(c *recopy) bool { return !wanted[c] })
}

// requestRecopiesLocked queues the copies that plans want, and returns the time of the oldest one.
func (s *Service) requestRecopiesLocked(r *round, plans []*plan) (oldestMs int64) {
	for _, p := range plans {
		// A finished copy is useless if the cleaner has passed it.
		if p.wantsRecopy && (s.recopies[p.cut.key] == nil || (p.cut.recopied != nil && p.err != nil)) {
			s.recopies[p.cut.key] = &recopy{cut: p.cut, backup: r.backup, timeMs: r.TimeMs, from: p.next.From, dropped: make(chan struct{})}
			wait.Signal(s.recopyDue)
		}
	}
	oldestMs = r.TimeMs
	for _, c := range s.recopies {
		oldestMs = min(oldestMs, c.timeMs)
	}
	return oldestMs
}

func (s *Service) runRecopies(ctx context.Context) {
	for wait.Receive(ctx, s.recopyDue) {
		for c := s.nextRecopy(); c != nil && ctx.Err() == nil; c = s.nextRecopy() {
			until(ctx, c.dropped, func(ctx context.Context) {
				result, err := s.recopy(ctx, c)
				tp := c.cut.partition.TopicPartition()
				if err != nil {
					failure.Warn(ctx, s.log).Err(err).Str("topic", tp.Topic).Int32("partition", tp.Partition).Msg("cannot copy a compacted log to the backup; retrying")
				}
				s.mu.Lock()
				defer s.mu.Unlock()
				c.result = result
				if err != nil {
					s.dropRecopiesLocked(func(other *recopy) bool { return other == c })
				}
			})
		}
	}
}

func (s *Service) nextRecopy() (next *recopy) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.recopies {
		if c.result == nil && (next == nil || cmp.Or(cmp.Compare(c.timeMs, next.timeMs), c.cut.key.compare(next.cut.key)) < 0) {
			next = c
		}
	}
	if next != nil {
		next.end = next.cut.end // the cleaner must not pass the high watermark that the copy is about to read
	}
	return next
}

func (s *Service) recopy(ctx context.Context, c *recopy) (*point.Partition, error) {
	from := max(c.from, c.cut.Log.LocalLogStartOffset())
	end, _ := c.cut.partition.HighWatermark()
	p := &plan{cut: c.cut, sizes: sizes(s.cfg.ObjectBytes), next: point.Partition{Start: from, From: from, End: end}}
	if err := cmp.Or(p.openWhole(c.timeMs), p.makePieces()); err != nil {
		p.setRuns(nil)
		return nil, err
	}
	s.upload(ctx, c.backup, c.timeMs, []*plan{p}, math.MaxInt64)
	return p.outcome()
}

// maxCleanerWait is how long compaction waits for a backup that has no atomic point.
const maxCleanerWait = time.Hour

// CleanerLimit returns the offset up to which a replica may be compacted. The cleaner uses it in place
// of the high watermark.
func (s *Service) CleanerLimit(topicID protocol.UUID, index int32) int64 {
	// A pass that reads this before a round's stepPrepare stays below the last stable offsets of that round.
	limit := s.cfg.Replicas.HighWatermark(topicID, index)
	p, ok := s.cfg.Replicas.Partition(topicID, index)
	if !ok {
		return limit
	}
	log, k := p.TierState().Log, key{topicID.String(), index}
	if log == nil {
		return limit
	}
	limit = log.LastStableOffset(limit)
	short := log.Dir().SpaceStatus().Short || log.Dir().Full()
	s.mu.Lock()
	defer s.mu.Unlock()
	mayWait := s.enabledLocked() && !short
	if c := s.recopies[k]; c != nil && c.end > 0 && mayWait && (c.result == nil || time.Since(s.round.began) < maxCleanerWait) {
		limit = min(limit, c.end)
	}
	inRound := s.round != nil && !s.round.opened && (s.round.writing || time.Since(s.round.began) <= roundTimeout)
	if inRound || (mayWait && time.Since(time.UnixMilli(cmp.Or(s.newest.AtomicMs, s.since.UnixMilli()))) < maxCleanerWait) {
		limit = min(limit, s.newest.Partition(k.TopicID, index).End)
	}
	if inRound {
		// A transaction that commits now may be aborted in the point, and must not replace any record yet.
		if i, ok := slices.BinarySearchFunc(s.round.cuts, k, (*cut).compare); ok {
			limit = min(limit, s.round.cuts[i].stable)
		}
	}
	return limit
}
