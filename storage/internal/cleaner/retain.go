package cleaner

import (
	"context"

	"github.com/klamm/klamm/protocol/batch"
)

// copyBatch adds to the output what remains of a batch.
func (p *pass) copyBatch(ctx context.Context, b stored, out *output) error {
	startsEpoch := b.LeaderEpoch() != p.epoch
	p.epoch = b.LeaderEpoch()
	kept, expiring, err := p.selectRecords(b.Batch, out)
	if err != nil {
		return err
	}
	if kept == 0 {
		out.drop(b)
		// A truncation can remove everything from p.End on, and the log must then still end with a batch.
		reachesEnd := b.NextOffset() >= p.End
		last, active := p.Producers[b.ProducerID()]
		holdsProducerState := active && last.Is(b.Batch)
		if startsEpoch || reachesEnd || holdsProducerState {
			return out.keepHeader(ctx)
		}
		return nil
	}
	p.txns.retain(b.Batch)
	var newHorizon int64
	if expiring && b.NextOffset() <= p.End {
		newHorizon = p.scheduleRemoval(b.Batch)
	}
	if kept == int(b.RecordCount()) && newHorizon == 0 {
		return out.keep(ctx, b)
	}
	rewritten, err := p.filter.Rewrite(p.selected, b.header.Codec(), newHorizon)
	if err != nil {
		return err
	}
	return out.add(ctx, rewritten, rewritten)
}

// selectRecords chooses the records that remain. expiring reports that they include a
// tombstone or a marker that is no longer needed.
func (p *pass) selectRecords(b batch.Batch, out *output) (kept int, expiring bool, err error) {
	horizon, hasHorizon := b.DeleteHorizon()
	if b.IsControl() {
		horizon -= p.MarkerLeadMs
	}
	// Only a complete earlier pass guarantees that what the batch deletes or ends is gone.
	expired := hasHorizon && horizon <= p.Permit.TimeMs && b.NextOffset() <= min(p.FirstDirty, p.Permit.Offset) && !p.endsLog(b)
	if b.IsControl() {
		needed, err := p.txns.end(b)
		if err != nil || (expired && !needed) {
			return 0, false, err
		}
		if txn, ok := p.txns.indexEntry(b); ok && needed && txn.LastOffset == b.BaseOffset() {
			out.segment.Aborted = append(out.segment.Aborted, txn)
		}
		kept, err = p.selectIf(b, func(*record) bool { return true })
		return kept, !needed, err
	}
	if b.BaseOffset() >= p.End {
		return int(b.RecordCount()), false, nil
	}
	if aborted, err := p.txns.observe(b); err != nil || aborted {
		return 0, false, err
	}
	kept, err = p.selectIf(b, func(r *record) bool {
		switch {
		case r.offset >= p.End:
			return true
		case !r.hasKey:
			p.result.KeylessRecords++
			return false
		case r.tombstone && expired, p.offsets.supersedes(r):
			return false
		}
		expiring = expiring || r.tombstone
		return true
	})
	return kept, expiring, err
}

func (p *pass) selectIf(b batch.Batch, keep func(*record) bool) (kept int, err error) {
	p.selected = p.selected[:0]
	err = p.offsets.scan(&p.filter, b, func(r *record) {
		ok := keep(r)
		p.selected = append(p.selected, ok)
		if ok {
			kept++
		}
	})
	return kept, err
}

// scheduleRemoval notes when a batch's tombstones or marker expire. It returns the delete
// horizon to set, or 0 to leave the batch as it is.
func (p *pass) scheduleRemoval(b batch.Batch) (newHorizon int64) {
	horizon, hasHorizon := b.DeleteHorizon()
	if !hasHorizon {
		if !b.IsControl() && b.NextOffset() <= p.FirstDirty && b.NextOffset() > p.LogStart {
			// No pass has seen this tombstone, so the checkpoint is wrong, or from a Kafka
			// before 3.1. The values that it deletes may still exist.
			p.result.FirstDirty = p.LogStart
			return 0
		}
		horizon, newHorizon = p.DeleteHorizon, p.DeleteHorizon
	}
	if !p.endsLog(b) {
		p.result.EarliestHorizon = min(p.result.EarliestHorizon, horizon)
		if b.IsControl() {
			p.result.EarliestMarkerHorizon = min(p.result.EarliestMarkerHorizon, horizon)
		}
	}
	return newHorizon
}

// endsLog reports whether b is the last batch, which does not expire. Kafka would have it in
// the active segment, and many applications read until they see the last offset.
func (p *pass) endsLog(b batch.Batch) bool { return b.NextOffset() >= p.LogEnd }
