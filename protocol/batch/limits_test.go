package batch

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"

	"github.com/klamm/klamm/protocol"
)

// withPayload returns a batch of one record that is already compressed.
func withPayload(t *testing.T, codec Codec, compressed []byte) Batch {
	b := raw(t, CodecNone, 1, compressed)
	b[offsetAttributes+1] |= byte(codec)
	b.SetCRC()
	return b
}

func encoded(value []byte) []byte { return appendRecord(nil, &Record{Value: value}, 0) }

func allocatedBy(do func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	do()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

func TestUnreadableForJavaIsRefused(t *testing.T) {
	frame := raw(t, CodecLZ4, 1, encoded(nil)).Records()
	for name, b := range map[string]Batch{
		"varint of six bytes": raw(t, CodecNone, 1, []byte{22, 0, 0, 0x80, 0x80, 0x80, 0x80, 0x80, 0, 1, 1, 0}),
		"empty LZ4 block":     withPayload(t, CodecLZ4, slices.Insert(frame, lz4ShortestHeader, 0, 0, 0, 0x80)),
	} {
		if _, err := Validate(b, options()); protocol.CodeOf(err) != protocol.ErrInvalidRecord {
			t.Errorf("%s: %v", name, err)
		}
		if err := b.EachTime(func(int32, int64) error { return nil }); err != nil {
			t.Errorf("%s, already stored: %v", name, err)
		}
	}
}

func TestBytesAfterGzipAreRefused(t *testing.T) {
	b := withPayload(t, CodecGzip, append(raw(t, CodecGzip, 1, encoded(nil)).Records(), make([]byte, 16)...))
	if _, err := Validate(b, options()); !errors.Is(err, ErrCodec) {
		t.Errorf("got %v", err)
	}
}

func TestDeclaredWindowIsNotAllocated(t *testing.T) {
	record := encoded([]byte("v"))
	frame := append([]byte{0x28, 0xb5, 0x2f, 0xfd, 0, 17 << 3, byte(len(record)<<3 | 1), 0, 0}, record...) // 128 MiB
	b := withPayload(t, CodecZstd, frame)
	var err error
	if n := allocatedBy(func() { _, err = Validate(b, options()) }); err != nil || n > 2<<20 {
		t.Errorf("%d bytes allocated, error %v", n, err)
	}
}

func TestLargeWindowsFollowMemoryLimit(t *testing.T) {
	noise := make([]byte, 10_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	plain := slices.Concat(noise, make([]byte, 9<<20), noise) // with a match 9 MiB back
	w, err := zstd.NewWriter(nil, zstd.WithSingleSegment(true), zstd.WithWindowSize(16<<20), zstd.WithEncoderConcurrency(1))
	if err != nil {
		t.Fatal(err)
	}
	defer SetMemoryLimit(defaultMemoryLimit)
	for codec, compressed := range map[Codec][]byte{CodecZstd: w.EncodeAll(plain, nil), CodecSnappy: snappy.Encode(nil, plain)} {
		SetMemoryLimit(64 << 20)
		if got, err := Decompress(codec, nil, compressed, 1<<30); err != nil || !bytes.Equal(got, plain) {
			t.Errorf("%s: %d bytes, %v", codec, len(got), err)
		}
		SetMemoryLimit(8 << 20)
		if _, err := Decompress(codec, nil, compressed, 1<<30); protocol.CodeOf(err) != protocol.ErrMessageTooLarge {
			t.Errorf("%s with little memory: %v", codec, err)
		}
	}
}

func TestHeaderBombIsRefused(t *testing.T) {
	const count = 9 << 20
	b := raw(t, CodecZstd, 1, appendRecord(nil, &Record{Headers: Headers{count, make([]byte, 2*count)}}, 0))
	if _, err := Validate(b, options()); protocol.CodeOf(err) != protocol.ErrMessageTooLarge {
		t.Errorf("got %v", err)
	}
}

func TestSmallBatchPassesLargeOnes(t *testing.T) {
	large, small := raw(t, CodecLZ4, 1, encoded(make([]byte, 5<<20))), raw(t, CodecGzip, 1, encoded(nil))
	defer SetMemoryLimit(defaultMemoryLimit)
	synctest.Test(t, func(t *testing.T) {
		SetMemoryLimit(64 << 20)
		release := make(chan struct{})
		defer close(release)
		for range 8 {
			go func() {
				if err := large.EachTime(func(int32, int64) error { <-release; return nil }); err != nil {
					t.Error(err)
				}
			}()
		}
		synctest.Wait()
		if _, err := Validate(small, options()); err != nil { // a deadlock if it had to wait
			t.Error(err)
		}
	})
}

func TestRecompressionStreams(t *testing.T) {
	plain := encoded(make([]byte, 24<<20))
	b, size := raw(t, CodecLZ4, 1, plain), int64(len(plain))
	for _, codec := range codecs {
		var err error
		n := allocatedBy(func() { _, err = RecompressWithin(b, codec, 1, size, 200) })
		if protocol.CodeOf(err) != protocol.ErrMessageTooLarge || n > 16<<20 {
			t.Errorf("%s: %d bytes allocated, error %v", codec, n, err)
		}
		out, err := Recompress(b, codec, codec.DefaultLevel(), size)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := Decompress(codec, make([]byte, 0, size), out.Records(), size); err != nil || !bytes.Equal(got, plain) {
			t.Errorf("%s changed the records: %v", codec, err)
		}
	}
}

// FuzzZstdFrames compares decoding with lowered windows to the library's own.
func FuzzZstdFrames(f *testing.F) {
	f.Add(zstdStream(f, payload(300)))
	f.Add([]byte{0x50, 0x2a, 0x4d, 0x18, 1, 0, 0, 0, 9, 0x28, 0xb5, 0x2f, 0xfd, 0, 11 << 3, 9<<3 | 3, 0, 0, 'x'})
	reference, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if got, err := Decompress(CodecZstd, nil, data, 1<<20); err == nil {
			if want, err := reference.DecodeAll(data, nil); err != nil || !bytes.Equal(got, want) {
				t.Errorf("%d bytes, but the library returns %d, %v", len(got), len(want), err)
			}
		}
	})
}
