package fetched

import (
	"encoding/binary"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/protocol/batch"
)

// Budget is a decompressor that limits the memory of the compressed batches that a franz-go
// consumer reads between two polls. It refuses others with kgo.ErrMaxDecompress, and also those that
// it cannot decompress, for which Partition.Each gives the reason.
type Budget struct {
	Bytes int
	// Shared is set for a share consumer. After an error of its decompressor, franz-go may
	// acknowledge the remaining records as gaps, so that nobody gets them. It releases those of a
	// batch that has no bytes.
	Shared bool

	mu      sync.Mutex
	spent   int
	refused bool
}

// Decompress implements kgo.Decompressor.
func (b *Budget) Decompress(data []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if left := b.Bytes - b.spent; left > 0 {
		records, err := decompress(batch.Codec(codec), data, left)
		if err == nil {
			if b.spent += memoryOf(records); b.spent <= b.Bytes {
				return records, nil
			}
		}
	}
	b.spent, b.refused = b.Bytes, true
	if b.Shared {
		return nil, nil
	}
	return nil, kgo.ErrMaxDecompress
}

// Renew makes the whole budget available again.
func (b *Budget) Renew() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.spent = 0
}

// Refused reports whether any batch has been refused.
func (b *Budget) Refused() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.refused
}

func decompress(codec batch.Codec, data []byte, limit int) ([]byte, error) {
	src, err := open(codec, data, limit)
	if err != nil {
		return nil, err
	}
	defer src.close()
	return src.all(limit)
}

// memoryOf counts the records with the structs that franz-go builds for them.
func memoryOf(records []byte) int {
	total := len(records)
	for {
		size, n := binary.Varint(records)
		if n <= 0 || size <= 0 || size > int64(len(records)-n) {
			return total
		}
		in := afterHead(records[n : n+int(size)])
		in.VarintBytes()
		in.VarintBytes()
		total += (recordBytes + headerBytes*int(max(in.VarintArrayLen(), 0))) / 2
		records = records[n+int(size):]
	}
}
