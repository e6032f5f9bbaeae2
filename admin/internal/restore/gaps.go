package restore

import (
	"context"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// planGaps downloads the topics that may come back with gaps, because only that finds damage. The
// leaders skip objects only in the topics in which it finds some.
func (p *Plan) planGaps(ctx context.Context) error {
	topics := slices.DeleteFunc(p.topicsIn(absent, loading), func(t *Topic) bool { return !p.options.AcceptMissing && !t.salvaged() })
	if err := p.findGaps(ctx, topics); err != nil {
		return err
	}
	var damaged, stuck, tiered []string
	for _, t := range topics {
		switch {
		case t.MissingOffsets == 0:
			continue
		case t.State == loading && !t.salvaged():
			stuck = append(stuck, t.Name)
		case t.TieredBytes > 0:
			tiered = append(tiered, t.Name)
		}
		if t.State == absent {
			t.accepted = t.MissingOffsets
		}
		damaged = append(damaged, t.Name)
	}
	if len(stuck) > 0 {
		return fmt.Errorf("an earlier run has created these topics without accepting a gap in them, and they cannot be loaded whole: %s; delete them, and run the command again", grammar.Some(stuck))
	}
	if len(damaged) > 0 {
		p.warnf("consumers skip the missing offsets without an error, and transactions with records there come back in part: %s", grammar.Some(damaged))
	}
	if len(tiered) > 0 {
		p.warnf("topics with missing offsets cannot serve from the backup's segments, so the brokers need disk space for all their records: %s", grammar.Some(tiered))
	}
	return nil
}

// confirmGaps reads the topics with gaps again, because the bucket may have changed during the load.
func (p *Plan) confirmGaps(ctx context.Context) error {
	return p.findGaps(ctx, slices.DeleteFunc(p.topicsIn(loading), func(t *Topic) bool { return !t.salvaged() }))
}

// warnOfEarlierGaps counts the missing offsets of the topics that already serve. The bucket cannot
// tell where they are, because it may have changed since.
func (p *Plan) warnOfEarlierGaps() {
	var damaged []string
	for _, t := range p.topicsIn(serving) {
		if t.salvaged() {
			t.MissingOffsets = t.accepted
			damaged = append(damaged, fmt.Sprintf("%s (%d)", t.Name, t.accepted))
		}
	}
	if len(damaged) > 0 {
		p.warnf("an earlier run has restored these topics with missing offsets, which only that run has listed: %s; more are missing if the bucket lost objects during the load", grammar.Some(damaged))
	}
}

// findGaps replaces the gaps of some topics. It fails if a topic has fewer than when it was created,
// because its leaders may have skipped records that the bucket has again.
func (p *Plan) findGaps(ctx context.Context, topics []*Topic) error {
	found := make([][][]point.Gap, len(topics))
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(parallelRequests)
	for i, t := range topics {
		found[i] = make([][]point.Gap, t.Partitions)
		for index := range int32(t.Partitions) {
			reads.Go(func() (err error) {
				if found[i][index], err = p.store.Backup.Salvage(ctx, t.backup, index, batch.Batch.CheckCRC); err != nil {
					return fmt.Errorf("read %s-%d: %w", t.Source, index, err)
				}
				return nil
			})
		}
	}
	if err := reads.Wait(); err != nil {
		return err
	}
	var mended []string
	for i, t := range topics {
		if countOffsets(slices.Concat(found[i]...)) < t.accepted {
			mended = append(mended, t.Name)
		}
		// A log keeps the records that the bucket has lost after their load.
		for index, gaps := range t.loadedGaps {
			found[i][index] = gaps
		}
		gaps := slices.Concat(found[i]...)
		p.Missing = slices.DeleteFunc(p.Missing, func(g point.Gap) bool { return g.Topic == t.Source })
		p.Missing, t.MissingOffsets = append(p.Missing, gaps...), countOffsets(gaps)
	}
	if len(mended) > 0 {
		return fmt.Errorf("the backup has records again that were missing when these topics began to load: %s; delete them, and run the command again", grammar.Some(mended))
	}
	return nil
}

func countOffsets(gaps []point.Gap) (count int64) {
	for _, gap := range gaps {
		count += gap.LastOffset - gap.FirstOffset + 1
	}
	return count
}

// notePositionGaps lists the gaps of the topics that hold the groups' positions.
func (p *Plan) notePositionGaps(gaps []point.Gap) {
	p.Missing = append(p.Missing, gaps...)
	if len(gaps) > 0 {
		p.warnf("records of %s or %s are missing, so a group may get an earlier position or none, or one that was deleted", protocol.OffsetsTopic, protocol.ShareGroupStateTopic)
	}
}
