package fetched

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol/batch"
)

func build(t testing.TB, opts batch.Options, records ...batch.Record) batch.Batch {
	t.Helper()
	builder := batch.NewBuilder(opts)
	for _, r := range records {
		builder.Append(r)
	}
	b, err := builder.Build()
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// recompressed replaces the records of an uncompressed batch.
func recompressed(b batch.Batch, codec batch.Codec, records []byte) batch.Batch {
	b = slices.Concat(b[:batch.HeaderSize], records)
	binary.BigEndian.PutUint32(b[8:], uint32(len(b)-batch.FrameSize))
	b[22] |= byte(codec)
	b.SetCRC()
	return b
}

func partition(batches ...batch.Batch) Partition {
	return Partition{Response: &kmsg.FetchResponseTopicPartition{RecordBatches: slices.Concat(batches...)}, Until: math.MaxInt64, MaxRecordBytes: 1 << 20}
}

func read(t testing.TB, p Partition) (all []*kgo.Record, next int64, err error) {
	next, err = p.Each(t.Context(), func(piece []*kgo.Record) error {
		all = append(all, piece...)
		return nil
	})
	return all, next, err
}

func TestLargeBatchOfEveryCodecArrivesInPieces(t *testing.T) {
	var records []batch.Record
	for i := range 24 {
		records = append(records, batch.Record{Value: bytes.Repeat([]byte{byte(i)}, 256<<10)})
	}
	plain, framed := build(t, batch.Options{}, records...), []byte("\x82SNAPPY\x00\x00\x00\x00\x01\x00\x00\x00\x01")
	for block := range slices.Chunk(plain.Records(), 32<<10) {
		block = s2.EncodeSnappy(nil, block)
		framed = append(binary.BigEndian.AppendUint32(framed, uint32(len(block))), block...)
	}
	batches := []batch.Batch{plain, recompressed(plain, batch.CodecSnappy, framed)}
	for codec := batch.CodecGzip; codec <= batch.CodecZstd; codec++ {
		batches = append(batches, build(t, batch.Options{Codec: codec}, records...))
	}
	for _, b := range batches {
		p, want := partition(b), int64(3)
		p.From, p.Until = 3, 22
		next, err := p.Each(t.Context(), func(piece []*kgo.Record) error {
			for _, r := range piece {
				if r.Offset != want || !bytes.Equal(r.Value, records[want].Value) || len(piece) > 4 {
					return fmt.Errorf("got offset %d in a piece of %d, want %d", r.Offset, len(piece), want)
				}
				want++
			}
			return nil
		})
		if err != nil || next != 22 || want != 22 {
			t.Errorf("%s: read up to %d, and continues at %d: %v", b.Codec(), want, next, err)
		}
	}
}

func TestWhatExceedsTheLimitIsTruncatedWithTheReason(t *testing.T) {
	small, large := batch.Record{Value: []byte("a")}, batch.Record{Key: []byte("k"), Value: make([]byte, 9<<20)}
	plain := build(t, batch.Options{}, large, small)
	var wide bytes.Buffer
	encoder, _ := zstd.NewWriter(&wide, zstd.WithWindowSize(16<<20), zstd.WithEncoderLevel(zstd.SpeedFastest))
	encoder.Write(plain.Records())
	encoder.Close()
	for want, b := range map[string]batch.Batch{
		"only the beginning":                 build(t, batch.Options{Codec: batch.CodecLZ4}, large, small),
		"of the record's 20000 headers":      build(t, batch.Options{}, batch.Record{Headers: batch.NewHeaders(make([]batch.Header, 20_000)...)}, small),
		"offsets 0 to 1 are not shown":       build(t, batch.Options{Codec: batch.CodecSnappy}, large, small),
		"decompressing the batch needs more": recompressed(plain, batch.CodecZstd, wide.Bytes()),
	} {
		got, next, err := read(t, partition(b, build(t, batch.Options{BaseOffset: 2}, small)))
		if err != nil || next != 3 || !strings.Contains(Truncation(got[0]), want) || len(got[0].Value) > keptBytes || Truncation(got[1]) != "" {
			t.Errorf("%s: got %d records up to %d, %v", want, len(got), next, err)
		}
	}
	if got, _, err := read(t, partition(plain)); err != nil || len(got[0].Value) != len(large.Value) {
		t.Errorf("an uncompressed record, which is in memory anyway, is not whole: %v", err)
	}
}

func TestAbortedRecordsAndMarkersAreLeftOut(t *testing.T) {
	var batches []batch.Batch
	for i, step := range strings.Fields("1 2 1commit 2abort 1 2 1abort 2commit 1") {
		opts, r := batch.Options{BaseOffset: int64(i), Transactional: true, Control: len(step) > 1, Producer: &batch.Producer{ID: int64(step[0] - '0')}}, batch.Record{Key: make([]byte, 4)}
		if step[1:] == "commit" {
			r.Key[3] = 1
		}
		batches = append(batches, build(t, opts, r))
	}
	p := partition(append(batches, batches[0][:30])...)
	p.Response.AbortedTransactions = []abort{{ProducerID: 1, FirstOffset: 4}, {ProducerID: 2, FirstOffset: 1}}
	for committed, want := range map[bool][]int64{true: {0, 5, 8}, false: {0, 1, 4, 5, 8}} {
		p.ReadCommitted = committed
		records, next, err := read(t, p)
		var got []int64
		for _, r := range records {
			got = append(got, r.Offset)
		}
		if err != nil || next != 9 || !slices.Equal(got, want) {
			t.Errorf("got %v up to %d, %v; want %v", got, next, err, want)
		}
	}
}

func TestBudgetCountsAllBatchesAndTheirRecordsUntilItIsRenewed(t *testing.T) {
	large := build(t, batch.Options{Codec: batch.CodecZstd}, batch.Record{Value: make([]byte, 3<<20)})
	many := build(t, batch.Options{Codec: batch.CodecZstd}, make([]batch.Record, 30_000)...)
	budget := Budget{Bytes: 4 << 20}
	expect := func(b batch.Batch, want error) {
		t.Helper()
		if _, err := budget.Decompress(b.Records(), kgo.CodecZstd); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
	expect(large, nil)
	expect(large, ErrSpent)
	budget.Renew()
	expect(large, nil)
	budget.Renew()
	expect(many, ErrUnfit)
}

func TestShareConsumerGetsStubsBeyondItsBudget(t *testing.T) {
	large := build(t, batch.Options{Codec: batch.CodecZstd}, batch.Record{Value: make([]byte, 3<<20)}, batch.Record{Key: []byte("k")})
	many := build(t, batch.Options{Codec: batch.CodecZstd}, make([]batch.Record, 2000)...)
	budget := Budget{Bytes: 100 << 10, StubBytes: 512 << 10}
	fetch := func(b batch.Batch) []*kgo.Record {
		p, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{}, partition(b).Response, &budget, nil)
		return p.Records
	}
	if got := fetch(large); len(got) != 2 || !budget.IsStub(got[0]) || !budget.IsStub(got[1]) || got[1].Offset != 1 {
		t.Errorf("got %v", got)
	}
	if first, second := fetch(many), fetch(many); len(first) != 2000 || len(second) != 0 || !budget.Released() || budget.Refused() {
		t.Errorf("got %d and %d records", len(first), len(second))
	}
	budget.Renew()
	if got := fetch(build(t, batch.Options{Codec: batch.CodecZstd}, make([]batch.Record, 3000)...)); len(got) != 0 || !budget.Refused() {
		t.Errorf("got %d records of a batch whose stubs do not fit", len(got))
	}
}

// What package batch accepts is read as franz-go reads it.
func FuzzEach(f *testing.F) {
	r := batch.Record{Key: []byte{}, Timestamp: 5, Headers: batch.NewHeaders(batch.Header{Key: "h"})}
	for codec := batch.CodecNone; codec <= batch.CodecZstd; codec++ {
		f.Add(build(f, batch.Options{Codec: codec}, r, r).Records(), uint8(codec))
	}
	header := build(f, batch.Options{}, r, r)
	f.Fuzz(func(t *testing.T, records []byte, codec uint8) {
		b := recompressed(header, batch.Codec(codec%8), records)
		p := partition(b)
		got, _, err := read(t, p)
		new(Budget{Bytes: 1 << 10, StubBytes: 1 << 20}).Decompress(records, kgo.CompressionCodecType(b.Codec()))
		if b.Each(func(batch.Record) error { return nil }) != nil {
			return
		}
		want, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{}, p.Response, kgo.DefaultDecompressor(), nil)
		same := func(a, b *kgo.Record) bool {
			text := func(r *kgo.Record) string { return fmt.Sprintf("%d %#v %#v %v", r.Offset, r.Key, r.Value, r.Headers) }
			return Truncation(a) != "" || text(a) == text(b)
		}
		if len(want.Records) == 2 && (err != nil || !slices.EqualFunc(got, want.Records, same)) {
			t.Errorf("got %v, %v; want %v", got, err, want.Records)
		}
	})
}
