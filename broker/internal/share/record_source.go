package share

import (
	"bytes"
	"context"
	"time"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

// maxCopiedBytes limits the keys and values that a recordSource holds, beside one record.
const maxCopiedBytes = 4 << 20

// recordSource reads the records that dead letters copy. It caches the offsets from from up
// to to (exclusive), which are part of one batch.
type recordSource struct {
	p        *partition
	from, to int64
	records  map[int64]batch.Record
}

// at returns the key and value at an offset, or nil if the record cannot be read any more.
func (s *recordSource) at(ctx context.Context, offset int64) (key, value []byte) {
	if offset < s.from || offset >= s.to {
		s.from, s.to, s.records = offset, offset+1, make(map[int64]batch.Record)
		if err := s.read(ctx); err != nil && ctx.Err() == nil {
			s.p.warn(err).Int64("offset", offset).Msg("failed to read a record for the dead-letter topic; writing only its headers")
		}
	}
	return s.records[offset].Key, s.records[offset].Value
}

// readBatch waits for the batch if it is in remote storage.
func (s *recordSource) readBatch(ctx context.Context) (replica.Outline, error) {
	for ctx.Err() == nil {
		read, err := s.p.log.ReadOutline(s.p.leaderEpoch, storage.OutlineRequest{From: s.from, To: s.from, MinOneBatch: true})
		if read.Download == (replica.Download{}) {
			return read, err
		}
		w := replica.NewWaiter(1)
		w.Park(s.p.log, replica.Condition{HighWatermark: replica.Never, LEO: replica.Never, LeaderEpoch: s.p.leaderEpoch, Download: read.Download})
		w.Wait(ctx, time.Now().Add(time.Second))
	}
	return replica.Outline{}, nil
}

func (s *recordSource) read(ctx context.Context) error {
	read, err := s.readBatch(ctx)
	if err != nil || read.Records == nil {
		return err
	}
	defer read.Records.Release()
	s.to = read.Batches[0].Last + 1
	raw, err := read.Records.Bytes()
	if err != nil {
		return err
	}
	b, _, err := batch.Upconvert(raw)
	if err == nil {
		err = b.CheckCRC()
	}
	if err != nil {
		return err
	}
	size := 0
	return b.Each(func(r batch.Record) error {
		switch offset := b.BaseOffset() + int64(r.OffsetDelta); {
		case offset < s.from:
		case size >= maxCopiedBytes:
			s.to = min(s.to, offset)
		default:
			s.records[offset] = batch.Record{Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value)}
			size += fieldRoom + len(r.Key) + len(r.Value)
		}
		return nil
	})
}
