package storage

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"golang.org/x/time/rate"

	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/internal/cleaner"
	"github.com/klamm/klamm/storage/vfs"
)

// BenchmarkClean cleans 4 million records of 128 bytes, of which about a third survive.
func BenchmarkClean(b *testing.B) {
	const records, perBatch = 4 << 20, 128
	opts := LogOptions{Config: DefaultLogConfig()}
	opts.Config.Compaction.Enabled = true
	resources := cleaner.Resources{MapBytes: 32 << 20, LoadFactor: 0.9, BufferBytes: 512 << 10, Limiter: rate.NewLimiter(rate.Inf, cleanerBurst)}
	for b.Loop() {
		b.StopTimer()
		l, rng := openTest(b, vfs.OS(), b.TempDir(), opts), rand.New(rand.NewPCG(1, 1))
		builder, key, value := batch.NewBuilder(batch.Options{}), make([]byte, 16), make([]byte, 102)
		for range records / perBatch {
			builder.Reset(batch.Options{})
			for range perBatch {
				builder.Append(batch.Record{Key: strconv.AppendInt(key[:0], 1e15+rng.Int64N(records/3), 10), Value: value})
			}
			built, err := builder.Build()
			check(b, err)
			appendTest(b, l, built, 0)
		}
		check(b, l.Roll())
		check(b, l.flushClosed())
		b.SetBytes(l.Size())
		b.StartTimer()
		if _, ran, err := l.clean(b.Context(), l.LEO, resources); !ran {
			b.Fatalf("no pass: %v", err)
		}
		check(b, l.Close())
	}
}
