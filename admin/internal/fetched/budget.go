package fetched

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"sync"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/protocol/batch"
)

// The errors of a Budget. After either, franz-go fetches the same batch again, so it does no harm that
// it discards responses. After kgo.ErrMaxDecompress it would stop the partition, and report that only once.
var (
	// ErrSpent is a batch that has to wait for the next poll.
	ErrSpent = errors.New("enough has been decompressed for one poll")
	// ErrUnfit is a batch that is too large by itself, or damaged. Partition.Each reads it, or gives the reason.
	ErrUnfit = errors.New("the batch cannot be decompressed at once")
)

// stubBytes is the memory of a stub. Unlike a record that is delivered, it has only franz-go's struct.
const stubBytes = recordBytes / 2

// Budget is a decompressor that limits the memory of the compressed batches that a franz-go
// consumer reads between two polls.
type Budget struct {
	// Bytes limits one batch. Further batches are accepted while less than half of it is spent.
	Bytes int
	// StubBytes is set for a share consumer, which cannot fetch a batch again without using up the
	// delivery attempts of its records. In place of an error it gets a stub for each record, up to
	// this much memory.
	StubBytes int

	mu                sync.Mutex
	spent, stubsSpent int
	mark              []byte // the value of a stub, which is random so that no record has it
	released, refused bool
}

// Decompress implements kgo.Decompressor.
func (b *Budget) Decompress(data []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	records, err := b.whole(batch.Codec(codec), data)
	if err == nil || b.StubBytes == 0 {
		return records, err
	}
	// After an error, franz-go may acknowledge the remaining records as gaps, so that nobody gets
	// them. It releases those of a batch that has no bytes.
	if b.stubsSpent >= b.StubBytes/2 {
		b.released = true
		return nil, nil
	}
	records, err = b.stubs(batch.Codec(codec), data)
	if err != nil {
		b.refused = true
		return nil, nil
	}
	return records, nil
}

func (b *Budget) whole(codec batch.Codec, data []byte) ([]byte, error) {
	if b.spent >= b.Bytes/2 {
		return nil, ErrSpent
	}
	records, err := decompress(codec, data, b.Bytes)
	size := memoryOf(records)
	if err != nil || size > b.Bytes {
		b.spent = b.Bytes
		return nil, ErrUnfit
	}
	b.spent += size
	return records, nil
}

// stubs returns the records of a batch with only their timestamps and offsets.
func (b *Budget) stubs(codec batch.Codec, data []byte) (stubs []byte, _ error) {
	src, err := open(codec, data, b.StubBytes/2)
	if err != nil {
		return nil, err
	}
	defer src.close()
	if b.mark == nil {
		b.mark = []byte(rand.Text())
	}
	for memory := 0; len(src.peek(1)) > 0; memory += stubBytes {
		if memory > b.StubBytes {
			return nil, ErrUnfit
		}
		size, err := src.length()
		if err != nil {
			return nil, err
		}
		head := src.peek(min(size, maxHeadBytes))
		in := afterHead(head)
		if !in.Ok() {
			return nil, errRecord
		}
		stub := bytes.Clone(head[:len(head)-len(in.Src)])
		stub = kbin.AppendVarintBytes(kbin.AppendVarintBytes(stub, nil), b.mark)
		stubs = kbin.AppendVarintBytes(stubs, kbin.AppendVarint(stub, 0))
		b.stubsSpent += stubBytes
		if err := src.skip(size); err != nil {
			return nil, err
		}
	}
	return stubs, nil
}

// IsStub reports whether a record's key, value and headers remain to be read.
func (b *Budget) IsStub(r *kgo.Record) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mark != nil && bytes.Equal(r.Value, b.mark)
}

// Renew makes the whole budget available again.
func (b *Budget) Renew() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.spent, b.stubsSpent = 0, 0
}

// Released reports whether a share consumer has had to give up a batch for the stubs of others.
func (b *Budget) Released() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.released
}

// Refused reports whether a share consumer has met a batch that is damaged, or whose stubs do not fit.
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
