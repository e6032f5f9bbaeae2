package batch

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/klamm/klamm/protocol"
)

func filterInput(t testing.TB, opts Options, valueSize int) Batch {
	opts.BaseOffset, opts.LeaderEpoch, opts.Producer = 100, 3, &Producer{ID: 9, Epoch: 2, BaseSequence: 40}
	builder := NewBuilder(opts)
	for i := range 5 {
		r := Record{Timestamp: 1000 + int64(i), Key: []byte{byte(i)}, Value: bytes.Repeat([]byte{byte(i)}, valueSize)}
		r.Headers = Headers{count: 1, bytes: appendBytes(appendBytes(nil, []byte("h")), []byte{byte(i)})}
		if i == 3 {
			r.Value = nil
		}
		builder.Append(r)
	}
	b, err := builder.Build()
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// oddRecords describes the records at odd offsets.
func oddRecords(b Batch) (odd []string, err error) {
	err = b.Each(func(r Record) error {
		if offset := b.BaseOffset() + int64(r.OffsetDelta); offset&1 == 1 {
			odd = append(odd, fmt.Sprint(offset, r.Timestamp, r.Key, r.Value == nil, crc32.ChecksumIEEE(r.Value), r.Headers))
		}
		return nil
	})
	return odd, err
}

func TestFilterPreservesRecordsAndHeader(t *testing.T) {
	var f Filter
	for codec := CodecNone; codec <= CodecZstd; codec++ {
		for i, size := range []int{0, 300, smallBatch / 7} { // the last is streamed
			in, horizon := filterInput(t, Options{Codec: codec, AppendTime: i == 1}, size), int64(i)<<40
			var odd []bool
			err := f.Scan(in, func(r KeyedRecord) {
				if r.Key[0] != byte(r.Offset-100) || r.Tombstone != (r.Offset == 103) {
					t.Errorf("%s: wrong record %+v", codec, r)
				}
				odd = append(odd, r.Offset&1 == 1)
			})
			if err != nil {
				t.Fatalf("%s: %v", codec, err)
			}
			out, err := f.Rewrite(odd, codec, horizon)
			if err != nil {
				t.Fatal(err)
			}
			want, _ := oddRecords(in)
			if got, err := oddRecords(out); err != nil || !slices.Equal(got, want) || out.RecordCount() != 2 || out.Codec() != codec {
				t.Errorf("%s: got %v, %v; want %v", codec, got, err, want)
			}
			if got, ok := out.DeleteHorizon(); ok != (horizon > 0) || ok && got != horizon || !in.IsAppendTime() && out.MaxTimestamp() != 1003 {
				t.Errorf("%s: delete horizon %d, %t; max timestamp %d", codec, got, ok, out.MaxTimestamp())
			}
			for _, b := range []Batch{out, out.AppendEmpty(nil)} {
				if b.CheckCRC() != nil || b.Size() != len(b) || b.LastOffset() != 104 || b.LastSequence() != 44 || b.LeaderEpoch() != 3 {
					t.Errorf("%s: wrong header %x", codec, b[:HeaderSize])
				}
			}
		}
	}
}

func TestHugeKeyHasOneIdentityInEveryCodec(t *testing.T) {
	key := make([]byte, maxFilterKey+1)
	var identities []string
	for _, codec := range []Codec{CodecNone, CodecLZ4} {
		builder := NewBuilder(Options{Codec: codec})
		builder.Append(Record{Key: key})
		builder.Append(Record{Key: append(key, 1), Value: []byte("value")})
		b, err := builder.Build()
		if err != nil {
			t.Fatal(err)
		}
		err = new(Filter).Scan(b, func(r KeyedRecord) {
			identities = append(identities, string(r.Identity()))
			if r.Tombstone != (r.Offset == 0) || (codec != CodecNone && len(r.Key) > maxFilterKey) {
				t.Errorf("%v: record %d has a key of %d bytes; it is a tombstone: %v", codec, r.Offset, len(r.Key), r.Tombstone)
			}
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if identities[0] == identities[1] || !slices.Equal(identities[:2], identities[2:]) {
		t.Errorf("the identities are %x", identities)
	}
}

// Filter handles every batch that Each can read, and agrees with it.
func FuzzFilter(f *testing.F) {
	for codec := CodecNone; codec <= CodecZstd; codec++ {
		f.Add([]byte(filterInput(f, Options{Codec: codec}, 10)), int64(codec)*5000)
	}
	f.Fuzz(func(t *testing.T, data []byte, horizon int64) {
		in, _, err := Next(data)
		if err != nil || in.RecordCount() < 0 {
			return
		}
		var filter Filter
		var odd []bool
		err = filter.Scan(in, func(r KeyedRecord) { odd = append(odd, r.Offset&1 == 1) })
		var out Batch
		if err == nil && slices.Contains(odd, true) {
			out, err = filter.Rewrite(odd, in.Codec(), horizon)
		}
		want, unreadable := oddRecords(in)
		if unreadable != nil || len(want) == 0 {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		if got, err := oddRecords(out); err != nil || !slices.Equal(got, want) {
			t.Errorf("got %v, %v; want %v", got, err, want)
		}
	})
}

func TestOnlyABatchThatTheFilterCannotRewriteIsRefused(t *testing.T) {
	block := make([]byte, 2*smallBatch) // it repeats outside of the filter's window
	_, _ = rand.NewChaCha8([32]byte{}).Read(block)
	for _, tc := range []struct {
		value []byte
		want  error
	}{
		{make([]byte, 64<<20), nil},
		{bytes.Repeat(block, 8), protocol.ErrMessageTooLarge},
	} {
		plain := build(t, Options{}, Record{Key: []byte("k"), Value: tc.value})
		encoder, err := zstd.NewWriter(nil, zstd.WithWindowSize(16<<20), zstd.WithEncoderConcurrency(1))
		if err != nil {
			t.Fatal(err)
		}
		b := Batch(encoder.EncodeAll(plain.Records(), slices.Clone(plain[:HeaderSize])))
		b.finish(int16(CodecZstd), 0, 0, 1)
		var f Filter
		if err := f.Scan(b, func(KeyedRecord) {}); err != nil {
			t.Fatal(err)
		}
		_, rewriteErr := f.Rewrite([]bool{true}, CodecZstd, 1)
		if err := CheckRewritable(b, int64(len(plain.Records()))); !errors.Is(err, tc.want) || !errors.Is(rewriteErr, tc.want) {
			t.Errorf("a batch of %d bytes: the check returns %v and the rewrite %v, want %v", len(b), err, rewriteErr, tc.want)
		}
	}
}
