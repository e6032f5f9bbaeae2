package damage

import (
	"io"
	"math"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol/batch"
)

// Sparse reports whether a batch has lost records to compaction.
func Sparse(b batch.Batch) bool { return !b.IsLegacy() && b.RecordCount() <= b.LastOffsetDelta() }

// ShowsCompaction reports whether a segment file lacks offsets before or within a batch. Only
// compaction does that: a file loses bytes at its end, not in its middle.
func ShowsCompaction(file io.ReaderAt, base, size int64) bool {
	buf := segment.ScanBuffers.Get().(*[segment.ScanSize]byte)
	defer segment.ScanBuffers.Put(buf)
	walk := segment.Scanner{File: file, Base: base, End: size, Buffer: buf[:0]}
	for next := base; ; {
		start := walk.Position
		b, err := walk.Next()
		if err != nil {
			return false
		}
		if Sparse(b) || (!b.IsLegacy() && b.BaseOffset() > next) {
			// A header that a power loss has partly zeroed looks sparse too, and does not say where its offsets end.
			if valid, _ := MatchesCRC(file, start, walk.Position); valid {
				return true
			}
			next = math.MaxInt64
			continue
		}
		next = b.NextOffset()
	}
}
