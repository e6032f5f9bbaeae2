package remote

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"sort"
	"sync"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/storage"
)

// Layout of a .meta object, big-endian:
//
//	 0 version      int16   1
//	 2 CRC-32C      uint32  of everything from byte 6 up to the snapshot
//	 6 base offset  int64
//	14 block count  uint32
//	18 blocks, 24 bytes each:
//	    0 end offset         int64  after its last batch
//	    8 largest timestamp  int64
//	   16 size               uint32
//	   20 CRC-32C            uint32
//	   Kafka's .txnindex entries of the aborted transactions that overlap the segment
//	   Kafka's producer snapshot at the segment's end, from Segment.IndexBytes on
const (
	indexCRCEnd     = 6
	indexHeaderSize = 18
	indexEntrySize  = 24
)

// BlockBytes is the size that a block exceeds only if it is a single batch.
const BlockBytes = 256 << 10

// Block is a run of whole batches, and the unit in which records are downloaded and checked.
type Block struct {
	// A read of the offsets from Base up to End (exclusive) starts in this block.
	Base, End      int64
	MaxTimestampMs int64
	Position, Size int64
	CRC32C         uint32
}

// Index describes the batches of a segment.
type Index struct {
	Blocks  []Block               // never empty
	Aborted []producer.AbortedTxn // in the order of their markers
}

// Between returns the blocks that overlap the offsets from up to to (exclusive).
func (x *Index) Between(from, to int64) []Block {
	later := x.Blocks[sort.Search(len(x.Blocks), func(i int) bool { return x.Blocks[i].End > from }):]
	return later[:sort.Search(len(later), func(i int) bool { return later[i].Base >= to })]
}

// AbortedIn returns the aborted transactions that overlap a block.
func (x *Index) AbortedIn(b Block) []producer.AbortedTxn {
	q := segment.AbortedSearch{From: b.Base, To: b.End}
	q.Add(x.Aborted)
	return q.Found
}

// BuildIndex checks the batches, and also returns the CRC-32C of all of them. The log judges
// anything unusual, because a gap can be harmless, and damage must be repaired.
func BuildIndex(ctx context.Context, e *storage.Export) (_ *Index, crc uint32, _ error) {
	buf := segment.ScanBuffers.Get().(*[segment.ScanSize]byte)
	defer segment.ScanBuffers.Put(buf)
	x, scan := &Index{Aborted: e.Aborted}, segment.Scanner{File: e, Base: e.Base, End: e.Bytes, CheckCRC: true, Buffer: buf[:0]}
	verify := sync.OnceValue(e.Verify)
	block := Block{Base: e.Base, End: e.Base, MaxTimestampMs: -1}
	for scan.Position < scan.End {
		if err := ctx.Err(); err != nil {
			return nil, 0, err
		}
		at := scan.Position
		b, err := scan.Next()
		if err != nil || b.BaseOffset() != block.End || b.LeaderEpoch() != int32(storage.EpochAt(e.Epochs, b.LastOffset())) {
			err = cmp.Or(verify(), err)
		}
		if err != nil {
			return nil, 0, err
		}
		if block.Size > 0 && scan.Position-block.Position > BlockBytes {
			x.Blocks, block = append(x.Blocks, block), Block{Base: block.End, Position: at, MaxTimestampMs: -1}
		}
		block.End, block.Size, block.MaxTimestampMs = b.NextOffset(), scan.Position-block.Position, max(block.MaxTimestampMs, b.MaxTimestamp())
		err = scan.Since(at, func(data []byte) {
			block.CRC32C, crc = objectstore.CRC32C(block.CRC32C, data), objectstore.CRC32C(crc, data)
		})
		if err != nil {
			return nil, 0, err
		}
	}
	if block.End != e.End {
		return nil, 0, fmt.Errorf("the batches from offset %d end at %d, not at %d", e.Base, block.End, e.End)
	}
	x.Blocks = append(x.Blocks, block)
	return x, crc, nil
}

func (x *Index) encode() []byte {
	be := binary.BigEndian
	data := be.AppendUint32(be.AppendUint16(nil, formatVersion), 0)
	data = be.AppendUint32(be.AppendUint64(data, uint64(x.Blocks[0].Base)), uint32(len(x.Blocks)))
	for _, b := range x.Blocks {
		data = be.AppendUint64(be.AppendUint64(data, uint64(b.End)), uint64(b.MaxTimestampMs))
		data = be.AppendUint32(be.AppendUint32(data, uint32(b.Size)), b.CRC32C)
	}
	data = producer.AppendAborted(data, x.Aborted)
	be.PutUint32(data[2:], objectstore.CRC32C(0, data[indexCRCEnd:]))
	return data
}

func parseIndex(data []byte) (x *Index, err error) {
	be := binary.BigEndian
	if len(data) < indexHeaderSize {
		return nil, fmt.Errorf("%d bytes are too few for an index", len(data))
	}
	if err := checkFormat(int(be.Uint16(data)), be.Uint32(data[2:]), data[indexCRCEnd:]); err != nil {
		return nil, err
	}
	b, count := Block{End: int64(be.Uint64(data[6:]))}, int64(be.Uint32(data[14:]))
	if data = data[indexHeaderSize:]; count == 0 || count*indexEntrySize > int64(len(data)) {
		return nil, fmt.Errorf("an index of %d blocks cannot have %d bytes", count, len(data))
	}
	x = &Index{Blocks: make([]Block, count)}
	for i := range x.Blocks {
		b = Block{
			Base: b.End, End: int64(be.Uint64(data)), MaxTimestampMs: int64(be.Uint64(data[8:])),
			Position: b.Position + b.Size, Size: int64(be.Uint32(data[16:])), CRC32C: be.Uint32(data[20:]),
		}
		if b.End <= b.Base || b.Size == 0 || b.Size > math.MaxInt32 {
			return nil, fmt.Errorf("block %d has the offsets %d to %d in %d bytes", i, b.Base, b.End, b.Size)
		}
		x.Blocks[i], data = b, data[indexEntrySize:]
	}
	x.Aborted, err = producer.ParseAborted(data)
	return x, err
}

// ReadIndex downloads a segment's index.
func (p Partition) ReadIndex(ctx context.Context, s Segment) (x *Index, err error) {
	err = p.Of(s).read(ctx, s.MetaName(), 0, s.IndexBytes, func(data []byte) (err error) {
		if x, err = parseIndex(data); err != nil {
			return err
		}
		if last := x.Blocks[len(x.Blocks)-1]; x.Blocks[0].Base != s.Base || last.End < s.End || last.Position+last.Size != s.Bytes {
			return errors.New("it describes another segment")
		}
		return nil
	})
	return x, err
}

// ReadProducers downloads the producer snapshot at a segment's end.
func (p Partition) ReadProducers(ctx context.Context, s Segment) (snapshot []byte, err error) {
	if s.Restored {
		return noProducers(), nil
	}
	err = p.read(ctx, s.MetaName(), s.IndexBytes, objectstore.ToEnd, func(data []byte) (err error) {
		snapshot = data
		_, err = producer.ParseSnapshot(data)
		return err
	})
	return snapshot, err
}

func noProducers() []byte { return producer.AppendSnapshot(nil, producer.NewState()) }

// ReadBlocks downloads consecutive blocks with one request. It reads each into memory from buffer,
// checks it, and passes it on with its index in blocks.
func (p Partition) ReadBlocks(ctx context.Context, s Segment, blocks []Block, buffer func(size int64) []byte, each func(i int, data []byte)) error {
	p = p.Of(s)
	first, last := blocks[0], blocks[len(blocks)-1]
	body, err := p.Store.Get(ctx, p.Prefix+s.LogName(), first.Position, last.Position+last.Size-first.Position)
	if err != nil {
		return p.failed(s.LogName(), err)
	}
	defer body.Close()
	for i, b := range blocks {
		// A block can be a little larger than the largest request, which has the same share of the memory.
		if err := CheckSize(b.Size / 2); err != nil {
			return p.failed(s.LogName(), fmt.Errorf("the block at offset %d has %d bytes: %w", b.Base, b.Size, err))
		}
		data := buffer(b.Size)
		switch err := Fill(body, data); {
		case err != nil && err != io.EOF:
			return p.failed(s.LogName(), err)
		case err != nil, objectstore.CRC32C(0, data) != b.CRC32C:
			return p.failed(s.LogName(), fmt.Errorf("%w: offsets %d to %d, from byte %d, are cut short or fail their CRC", ErrDamaged, b.Base, b.End-1, b.Position))
		}
		if s.Restored {
			resetEpochs(data)
		}
		each(i, data)
	}
	return nil
}
