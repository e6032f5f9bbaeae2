package mirror

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/klamm/klamm/broker/internal/detach"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/protocol/batch"
)

// fetched is a batch of a response, with magic 2.
type fetched struct {
	batch.Batch
	// rest is the response from the batch on.
	rest []byte
}

// split returns the whole batches of a response to a fetch at an offset. With an error, it returns those before the corrupt one.
func split(records []byte, offset int64) (batches []fetched, _ error) {
	for len(records) > 0 {
		b, rest, err := batch.Upconvert(records)
		if errors.Is(err, batch.ErrIncomplete) {
			break // the next fetch begins with it
		}
		if err != nil {
			return batches, fmt.Errorf("the source has sent a corrupt batch at or after offset %d: %w", offset, err)
		}
		batches, records, offset = append(batches, fetched{b, records}), rest, b.NextOffset()
	}
	return batches, nil
}

// run collects consecutive batches for one append. It copies them only if one was rebuilt.
type run struct {
	bytes []byte
	// response is the memory from the first batch on, while all lie in it.
	response []byte
}

func (r *run) add(b batch.Batch, from fetched) {
	inPlace := &b[0] == &from.rest[0]
	if inPlace && len(r.bytes) == 0 {
		r.response = from.rest
	}
	if inPlace && r.response != nil {
		r.bytes = slices.Clip(r.response[:len(r.bytes)+len(b)])
		return
	}
	r.bytes, r.response = append(r.bytes, b...), nil
}

// append adds the batches that lie beyond the log end offset. After an error, those before it are in the log.
func (p *partition) append(st replica.TierState, batches []fetched) error {
	var ready run
	last := p.last
	flush := func() error {
		if len(ready.bytes) == 0 {
			return nil
		}
		appended, err := p.replica.AppendRestored(p.epoch, p.leo, ready.bytes)
		if err != nil {
			return err
		}
		p.leo, p.last, p.aheadBytes = last.nextOffset, last, p.aheadBytes+len(ready.bytes)
		p.rate.Add(len(ready.bytes))
		p.copiedBytes.Add(int64(len(ready.bytes)))
		ready = run{}
		if appended.FlushDue {
			return st.Log.Flush(p.leo)
		}
		return nil
	}
	next := p.leo
	for _, got := range batches {
		if got.NextOffset() <= next {
			continue
		}
		sourceEpoch, wasDetached := got.LeaderEpoch(), got.IsTransactional() && detach.IsDetached(got.ProducerID())
		b, err := p.prepare(st, got.Batch, next, last.timestampMs)
		if err == nil && wasDetached {
			err = flush()
			continueTransaction(st, b)
		}
		if err != nil {
			return errors.Join(flush(), err)
		}
		ready.add(b, got)
		next = b.NextOffset()
		last = lastBatch{next, sourceEpoch, max(last.timestampMs, b.MaxTimestamp())}
	}
	return flush()
}

// prepare turns a batch of the source into one for the log, which ends at next.
func (p *partition) prepare(st replica.TierState, b batch.Batch, next, newestMs int64) (batch.Batch, error) {
	base := b.BaseOffset()
	err := detach.Batch(b)
	if err == nil && base < next {
		b, err = trim(b, next)
	}
	if err != nil {
		return nil, fmt.Errorf("the source has sent a corrupt batch at offset %d: %w", base, err)
	}
	skipsOffsets := b.BaseOffset() > next || b.RecordCount() <= b.LastOffsetDelta()
	if skipsOffsets && next > st.Log.LogStartOffset() {
		p.rememberGap(next, newestMs)
		if err := p.checkGap(st); err != nil {
			return nil, err
		}
	}
	b.SetLeaderEpoch(int32(p.epoch))
	return b, nil
}

// gap is where the source had compacted records before they were copied.
type gap struct {
	offset int64
	// lateMs is the longest that the source can have kept a tombstone or a marker there.
	lateMs int64
	// until is when the configs that the source had at that time are here. After a pause, the records come first.
	until time.Time
}

// configDelay is how long the copy of a config may take, beyond the interval of the syncer.
const configDelay = time.Minute

// trackSourceReplica updates mixesReplicas before a response is applied. A broker in a later leader epoch counts
// as another replica, because it may have replaced its log meanwhile.
func (p *partition) trackSourceReplica(st replica.TierState) {
	switch leo := st.Log.LEO(); {
	case leo == st.Log.LogStartOffset(), p.route.epoch == 0: // in epoch 0, the source has had only one leader
		p.mixesReplicas = false
	case p.mixesReplicas, p.readFrom != p.route, p.last.nextOffset != leo:
		// Once the first copy has ended, whatever the log lacks was written after that copy began.
		p.mixesReplicas = p.caughtUpMs == 0 && !mirrorstate.TopicOf(p.image.Load(), p.tp.Topic).CaughtUp
	}
	p.readFrom = p.route
}

// rememberGap keeps the recent gap that was copied with the longest delay. The source keeps a tombstone or a marker
// for delete.retention.ms after it has removed what came before, and that is after each of these times.
func (p *partition) rememberGap(offset, newestMs int64) {
	nowMs := p.cfg.Now().UnixMilli()
	if newestMs > nowMs {
		newestMs = 0 // a producer has made it up
	}
	sinceMs := max(p.caughtUpMs, newestMs)
	// Kafka's replicas compact independently. One can have removed a tombstone before the copy began,
	// while another still had the value.
	if !p.mixesReplicas {
		sinceMs = max(sinceMs, p.topic.StartMs)
	}
	lateMs := nowMs - sinceMs
	if lateMs > p.gap.lateMs || !p.hasRecentGap() {
		p.gap = gap{offset, lateMs, time.Now().Add(saturate.Add(p.cfg.SyncInterval, configDelay))}
	}
}

func (p *partition) hasRecentGap() bool { return time.Now().Before(p.gap.until) }

// checkGap asks for a note if the source can have removed a tombstone or a marker that the log lacks.
func (p *partition) checkGap(st replica.TierState) error {
	if !p.hasRecentGap() || p.gap.lateMs <= st.Config.Log.Compaction.DeleteRetentionMs {
		return nil
	}
	if p.noted(mirrorstate.Unverified) != "" {
		p.gap = gap{} // so that verify can remove the note
		return nil
	}
	return &noteError{mirrorstate.Unverified, fmt.Sprintf(
		"the source has compacted the records from offset %d on, and may have removed tombstones before they were copied", p.gap.offset)}
}

// trim returns a batch without its records below an offset. If none is left, it is empty, and ends where the original does.
func trim(b batch.Batch, from int64) (batch.Batch, error) {
	options := batch.Options{BaseOffset: from, Codec: b.Codec(), Transactional: b.IsTransactional(), Control: b.IsControl(), AppendTime: b.IsAppendTime()}
	if b.HasProducerID() {
		options.Producer = &batch.Producer{ID: b.ProducerID(), Epoch: b.ProducerEpoch(), BaseSequence: b.BaseSequence()}
	}
	builder, skipped := batch.NewBuilder(options), int32(from-b.BaseOffset())
	err := b.Each(func(r batch.Record) error {
		if r.OffsetDelta -= skipped; r.OffsetDelta >= 0 {
			builder.AppendAt(r)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if builder.Count() > 0 {
		return builder.Build()
	}
	builder.AppendAt(batch.Record{OffsetDelta: b.LastOffsetDelta() - skipped, Timestamp: b.MaxTimestamp()})
	whole, err := builder.Build()
	if err != nil {
		return nil, err
	}
	return whole.AppendEmpty(nil), nil
}

// continueTransaction gives a batch the ID under which its transaction is open. They differ if the source is a
// restored topic, and the transaction begins in a segment that the restore has borrowed.
func continueTransaction(st replica.TierState, b batch.Batch) {
	for _, open := range st.Log.OpenTransactions() {
		if open.ProducerID < b.ProducerID() && detach.SameProducer(open.ProducerID, b.ProducerID()) {
			b.SetProducer(batch.Producer{ID: open.ProducerID, Epoch: b.ProducerEpoch(), BaseSequence: b.BaseSequence()})
			return
		}
	}
}
