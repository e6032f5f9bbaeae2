package restore

import (
	"context"
	"fmt"

	"github.com/klamm/klamm/broker/internal/detach"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

// loaded describes what earlier loads have appended.
func (l *loader) loaded(ctx context.Context) point.Loaded {
	if l.isEmpty() {
		return point.Loaded{}
	}
	end, open := l.leo, l.Log.OpenTransactions()
	for i := range open {
		open[i].ProducerID = detach.SourceID(open[i].ProducerID)
	}
	return point.Loaded{End: end, Open: open, Read: func(from int64) ([]byte, error) {
		data, err := l.readBack(ctx, from, end)
		if err != nil {
			return nil, fmt.Errorf("read the loaded records at offset %d: %w", from, err)
		}
		return data, nil
	}}
}

// readBack returns a copy of the next batches below an offset, with the producer IDs of the backup.
func (l *loader) readBack(ctx context.Context, from, limit int64) ([]byte, error) {
	slice, err := l.readSlice(ctx, from, limit)
	if err != nil {
		return nil, err
	}
	defer slice.Release()
	stored, err := slice.Bytes()
	var data []byte
	for err == nil && len(stored) > 0 {
		var b batch.Batch
		if b, stored, err = batch.NextStored(stored); err != nil {
			break
		}
		data = append(data, b...)
		b = data[len(data)-len(b):]
		if err = b.CheckCRC(); err == nil && b.IsTransactional() {
			b.SetProducer(batch.Producer{ID: detach.SourceID(b.ProducerID()), Epoch: b.ProducerEpoch(), BaseSequence: b.BaseSequence()})
		}
	}
	return data, err
}

// readSlice also reads from remote storage, because a tiered topic is uploaded while it loads.
func (l *loader) readSlice(ctx context.Context, from, limit int64) (*storage.Slice, error) {
	if from >= l.Log.LocalLogStartOffset() {
		return l.Log.Read(from, appendBytes, limit, true)
	}
	for backoff := wait.NewBackoff(tick/20, tick); ; {
		blocks, err := l.tier.Read(l.target, from, appendBytes)
		if err != nil {
			return nil, err
		}
		if blocks != nil {
			// Read would leave out the empty batches, which mark the gaps.
			slice, _, err := blocks.ReadOutline(storage.OutlineRequest{From: from, To: limit, MaxBytes: appendBytes, MinOneBatch: true}, limit)
			return slice, err
		}
		if !backoff.Sleep(ctx) {
			return nil, ctx.Err()
		}
	}
}
