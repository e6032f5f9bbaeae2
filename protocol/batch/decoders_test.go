package batch

import (
	"bytes"
	"compress/flate"
	"compress/gzip"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/snappy"
)

// mixedText returns text with long and short matches, runs, and bytes of skewed frequency,
// which get long codes.
func mixedText(rng *rand.Rand, size int) []byte {
	var text []byte
	for len(text) < size {
		switch n := 1 + rng.IntN(1<<rng.IntN(9)); {
		case len(text) > 0 && rng.IntN(2) == 0:
			distance := 1 + rng.IntN(min(len(text), 1<<rng.IntN(17)))
			for range n {
				text = append(text, text[len(text)-distance])
			}
		default:
			for range n {
				text = append(text, byte(rng.ExpFloat64()*12))
			}
		}
	}
	return text[:size]
}

func gzipped(t testing.TB, level int, pieces ...[]byte) []byte {
	var out bytes.Buffer
	w, err := gzip.NewWriterLevel(&out, level)
	if err != nil {
		t.Fatal(err)
	}
	for _, piece := range pieces {
		_, _ = w.Write(piece) // a bytes.Buffer does not fail
		_ = w.Flush()
	}
	_ = w.Close()
	return out.Bytes()
}

func TestWholeBlockDecodersRestoreTheText(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var d gzipDecoder
	for _, size := range []int{0, 1, 70, 3000, 70_000, 200_000} {
		text := mixedText(rng, size)
		for _, level := range []int{gzip.NoCompression, gzip.BestSpeed, gzip.DefaultCompression, gzip.HuffmanOnly} {
			src := gzipped(t, level, text[:size/3], text[size/3:])
			// Without matches the distance code is incomplete, which is left to the library.
			if _, whole := d.decodeWhole(src, smallBatch); !whole && size >= 3000 && level != gzip.HuffmanOnly {
				t.Errorf("%d bytes at level %d were not decoded at once", size, level)
			}
			if got, err := Decompress(CodecGzip, nil, src, 1<<20); err != nil || !bytes.Equal(got, text) {
				t.Errorf("gzip of %d bytes at level %d: got %d bytes, %v", size, level, len(got), err)
			}
		}
		if got, err := Decompress(CodecSnappy, nil, snappy.Encode(nil, text), 1<<20); err != nil || !bytes.Equal(got, text) {
			t.Errorf("snappy of %d bytes: got %d bytes, %v", size, len(got), err)
		}
	}
}

func TestGzipWithManyTinyBlocksIsLeftToTheLibrary(t *testing.T) {
	src := gzipped(t, gzip.NoCompression, slices.Repeat([][]byte{{'a'}}, 100)...)
	if _, whole := new(gzipDecoder).decodeWhole(src, smallBatch); whole {
		t.Error("decoded at once")
	}
	if got, err := Decompress(CodecGzip, nil, src, 1<<20); err != nil || len(got) != 100 {
		t.Errorf("got %d bytes, %v", len(got), err)
	}
}

func TestGzipChecksumAndSizeAreChecked(t *testing.T) {
	src := gzipped(t, gzip.DefaultCompression, mixedText(rand.New(rand.NewPCG(1, 2)), 5000))
	for at := len(src) - gzipTrailer; at < len(src); at++ {
		damaged := bytes.Clone(src)
		damaged[at] ^= 1
		if _, err := Decompress(CodecGzip, nil, damaged, 1<<20); err == nil {
			t.Errorf("a change to byte %d of %d was accepted", at, len(src))
		}
	}
}

// FuzzInflate checks that the inflater accepts only what the standard library does.
func FuzzInflate(f *testing.F) {
	rng := rand.New(rand.NewPCG(1, 2))
	for _, size := range []int{5, 300, 4000} {
		for _, level := range []int{gzip.NoCompression, gzip.DefaultCompression} {
			src := gzipped(f, level, mixedText(rng, size))
			f.Add(src[gzipHeader : len(src)-gzipTrailer])
		}
	}
	f.Add([]byte("\x4b\x4c\x84\x01\x00")) // a fixed code
	f.Fuzz(func(t *testing.T, src []byte) {
		rest := bytes.NewReader(src)
		want, err := io.ReadAll(flate.NewReader(rest))
		got := make([]byte, len(want)+copySlack)
		if new(inflater).inflate(got, src, len(src)) && (err != nil || rest.Len() > 0 || !bytes.Equal(got[:len(want)], want)) {
			t.Fatalf("accepted as %q; the library has %q, %v and %d bytes left", got, want, err, rest.Len())
		}
	})
}

// FuzzSnappyBlock checks that decodeSnappy agrees with the library's strict decoder.
func FuzzSnappyBlock(f *testing.F) {
	rng := rand.New(rand.NewPCG(1, 2))
	for _, size := range []int{5, 300, 4000} {
		f.Add(snappy.Encode(nil, mixedText(rng, size)))
		//lint:ignore SA1019 A producer can still send S2's extensions, which the decoder must refuse.
		f.Add(s2.Encode(nil, mixedText(rng, size)))
	}
	f.Fuzz(func(t *testing.T, block []byte) {
		size, err := snappy.DecodedLen(block)
		if err != nil || size > maxSnappyRatio*len(block) {
			return
		}
		want, err := snappy.DecodeStrict(nil, block)
		_, n := binary.Uvarint(block)
		got := make([]byte, snappyBuffer(size, block[n:]))
		if ok := decodeSnappy(got, size, block[n:]); ok != (err == nil) || ok && !bytes.Equal(got[:size], want) {
			t.Fatalf("got %q, %v; the library has %q, %v", got[:size], ok, want, err)
		}
	})
}

// FuzzBufferedRecord checks that the fast path accepts only what the general one does.
func FuzzBufferedRecord(f *testing.F) {
	f.Add([]byte("\x0e\x00\x00\x00\x01\x02v\x00"), 0, 5)
	f.Add([]byte("\x1a\x00\x80\x01\x02\x02k\x01\x02\x02h\x04vv"), 13, 2)
	f.Fuzz(func(t *testing.T, records []byte, maxRecord, elements int) {
		fast := plainStream(records)
		fast.strict, fast.maxRecord, fast.elements = true, maxRecord, int(int32(elements))
		general := fast
		got, ok := fast.bufferedRecord()
		if !ok {
			return
		}
		want, err := general.streamedRecord()
		if err != nil || got != want || len(fast.buf) != len(general.buf) || fast.elements != general.elements {
			t.Fatalf("got %+v with %d bytes left; want %+v with %d, %v", got, len(fast.buf), want, len(general.buf), err)
		}
	})
}

func BenchmarkValidateJSON(b *testing.B) {
	for codec := CodecNone; codec <= CodecZstd; codec++ {
		b.Run(codec.String(), func(b *testing.B) {
			// Several batches, so that the branch predictor cannot learn the input.
			rng, size := rand.New(rand.NewPCG(1, 2)), 0
			batches := make([]Batch, 16)
			for i := range batches {
				builder := NewBuilder(Options{Codec: codec})
				for range 600 {
					value := fmt.Appendf(nil, `{"id":"%016x%016x","user":{"id":%d,"agent":"Mozilla/5.0 (X11; Linux x86_64)"},"page":"/products/%d","price":%.2f,"tags":[%d,%d,%d]}`,
						rng.Uint64(), rng.Uint64(), rng.IntN(1e6), rng.IntN(1e4), rng.Float64()*100, rng.IntN(99), rng.IntN(99), rng.IntN(99))
					builder.Append(Record{Value: value})
					size += len(value)
				}
				var err error
				if batches[i], err = builder.Build(); err != nil {
					b.Fatal(err)
				}
			}
			b.SetBytes(int64(size))
			for b.Loop() {
				for _, batch := range batches {
					if _, err := Validate(batch, &ValidateOptions{MaxMessageBytes: 1 << 20}); err != nil {
						b.Fatal(err)
					}
				}
			}
		})
	}
}
