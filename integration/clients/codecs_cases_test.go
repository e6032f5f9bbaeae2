//go:build integration

package clients

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/protocol/batch"
)

// Positions in a batch.
const (
	lengthAt     = 8
	codecAt      = 22
	batchHeader  = 61
	lengthPrefix = 12
)

// lz4Header begins a frame of independent blocks of 64 KiB without checksums.
const lz4Header = "\x04\x22\x4d\x18\x60\x40\x82"

// sample is the compressed records of a batch with one record.
type sample struct {
	name    string
	codec   batch.Codec
	payload []byte
}

// plainBatch returns an uncompressed batch with one record.
func plainBatch(value []byte) batch.Batch {
	return requests.Batch(batch.Options{}, batch.Record{Value: value})
}

func (s sample) batch() batch.Batch {
	b := append(plainBatch(nil)[:batchHeader:batchHeader], s.payload...)
	binary.BigEndian.PutUint32(b[lengthAt:], uint32(len(b)-lengthPrefix))
	b[codecAt] |= byte(s.codec)
	b.SetCRC()
	return b
}

func (s sample) with(change string, payload ...[]byte) sample {
	return sample{s.name + ", " + change, s.codec, slices.Concat(payload...)}
}

// intactSamples compresses a record in each framing that producers use. The libraries' output
// can change, so the recorded verdicts come with their own copies.
func intactSamples(t *testing.T) []sample {
	text := strings.Repeat(`{"id":17,"tags":["red","green","blue"],"price":3.50}`, 3) + strings.Repeat("\x00", 40)
	records := []byte(plainBatch([]byte(text))[batchHeader:])
	compress := func(codec batch.Codec, src []byte) []byte {
		out, err := batch.Compress(codec, 0, nil, src)
		check.NoError(t, err)
		return out
	}
	xerial := []byte("\x82SNAPPY\x00\x00\x00\x00\x01\x00\x00\x00\x01")
	block := func(src []byte) []byte {
		raw := compress(batch.CodecSnappy, src)
		return append(binary.BigEndian.AppendUint32(nil, uint32(len(raw))), raw...)
	}
	var named, streamed bytes.Buffer // writes to a buffer do not fail
	g := gzip.NewWriter(&named)
	g.Name, g.Comment, g.Extra = "name", "comment", []byte("extra")
	_, _ = g.Write(records)
	_ = g.Close()
	z, _ := zstd.NewWriter(&streamed, zstd.WithEncoderCRC(false))
	_, _ = z.Write(records[:90])
	_ = z.Flush()
	_, _ = z.Write(records[90:])
	_ = z.Close()
	twice := func(codec batch.Codec) []byte {
		return append(compress(codec, records[:90]), compress(codec, records[90:])...)
	}
	return []sample{
		{"gzip", batch.CodecGzip, compress(batch.CodecGzip, records)},
		{"gzip-optional-fields", batch.CodecGzip, named.Bytes()},
		{"gzip-two-members", batch.CodecGzip, twice(batch.CodecGzip)},
		{"snappy-raw", batch.CodecSnappy, compress(batch.CodecSnappy, records)},
		{"snappy-stream", batch.CodecSnappy, slices.Concat(xerial, block(records[:90]), block(records[90:]))},
		{"snappy-two-streams", batch.CodecSnappy, slices.Concat(xerial, block(records[:90]), xerial, block(records[90:]))},
		{"lz4", batch.CodecLZ4, compress(batch.CodecLZ4, records)},
		{"zstd", batch.CodecZstd, compress(batch.CodecZstd, records)},
		{"zstd-stream", batch.CodecZstd, streamed.Bytes()},
		{"zstd-two-frames", batch.CodecZstd, twice(batch.CodecZstd)},
	}
}

// variants returns the sample, and then all copies with one small change.
func (s sample) variants() []sample {
	p, all := s.payload, []sample{s}
	for at := range len(p) + 1 {
		for _, n := range []int{1, 4, 5} {
			all = append(all, s.with(fmt.Sprintf("%d zeros before byte %d", n, at), p[:at], make([]byte, n), p[at:]))
		}
		// An empty block of snappy-java, and a skippable frame of LZ4 and zstd.
		for _, piece := range []string{"\x00\x00\x00\x01\x00", "\x50\x2a\x4d\x18\x00\x00\x00\x00"} {
			all = append(all, s.with(fmt.Sprintf("%x before byte %d", piece, at), p[:at], []byte(piece), p[at:]))
		}
		if at == len(p) {
			break
		}
		all = append(all, s.with(fmt.Sprint("cut at byte ", at), p[:at]), s.with(fmt.Sprint("without byte ", at), p[:at], p[at+1:]))
		for _, mask := range []byte{1, 2, 4, 8, 16, 32, 64, 128, 255, p[at]} {
			all = append(all, s.with(fmt.Sprintf("byte %d xor %#x", at, mask), p[:at], []byte{p[at] ^ mask}, p[at+1:]))
		}
	}
	return all
}

// damaged returns a copy with a few random bytes replaced.
func (s sample) damaged(rng *rand.Rand) sample {
	d := s.with("random damage", s.payload)
	for range 1 + rng.IntN(3) {
		d.payload[rng.IntN(len(d.payload))] = byte(rng.IntN(1 << (1 + rng.IntN(8))))
	}
	return d
}

// lz4Endings encodes records that end in zeros with a last match and last literals of many
// lengths, in a small block and in blocks that reach the block maximum.
func lz4Endings() (all []sample) {
	for _, size := range []int{60, 65_520, 65_523, 65_524, 65_525} {
		records := plainBatch(make([]byte, size))[batchHeader:]
		const head = 14 // the record's fields before the value, and some of its zeros
		for _, match := range []int{4, 5, 6, 7, 18, 19, 20} {
			for literals := -1; literals <= 13; literals++ {
				block := lz4Sequence(nil, records[:head], len(records)-head-match-max(literals, 0))
				block = lz4Sequence(block, nil, match)
				if literals >= 0 { // otherwise the block ends in the match
					block = lz4Sequence(block, make([]byte, literals), 0)
				}
				frame := binary.LittleEndian.AppendUint32([]byte(lz4Header), uint32(len(block)))
				name := fmt.Sprintf("lz4 of %d bytes with a last match of %d and %d last literals", len(records), match, literals)
				all = append(all, sample{name, batch.CodecLZ4, slices.Concat(frame, block, make([]byte, 4))})
			}
		}
	}
	return all
}

// lz4Sequence appends fewer than 15 literals, and a match that repeats the last byte.
func lz4Sequence(block, literals []byte, match int) []byte {
	code := min(max(match-4, 0), 15)
	block = append(append(block, byte(len(literals)<<4|code)), literals...)
	if match > 0 {
		block = append(block, 1, 0)
	}
	if rest := match - 4 - 15; code == 15 {
		block = append(append(block, bytes.Repeat([]byte{255}, rest/255)...), byte(rest%255))
	}
	return block
}
