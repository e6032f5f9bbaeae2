package damage

import (
	"bytes"
	"io"
	"syscall"
	"testing"

	"github.com/klamm/klamm/protocol/batch"
)

// testSegment has batches of two records each, in leader epoch 3.
func testSegment(t testing.TB, batches int) (data []byte) {
	for i := range batches {
		builder := batch.NewBuilder(batch.Options{})
		builder.Append(batch.Record{})
		builder.Append(batch.Record{})
		b, err := builder.Build()
		if err != nil {
			t.Fatal(err)
		}
		b.SetBaseOffset(int64(2 * i))
		b.SetLeaderEpoch(3)
		data = append(data, b...)
	}
	return data
}

// scanAll also checks that batches and damage cover every byte and offset once.
func scanAll(t *testing.T, file io.ReaderAt, size int, end int64) (found []Range) {
	var position, next int64
	cover := func(r Range) bool {
		if r.Start != position || r.End < r.Start || r.From < next || r.To < r.From {
			t.Fatalf("%+v follows position %d and offset %d", r, position, next)
		}
		position, next = r.End, r.To
		return true
	}
	err := Scan{
		File: file, End: int64(size), To: end, Limit: end,
		Epoch: func(int64) int32 { return 3 },
		Gap:   func(Range, bool) Verdict { return Damaged },
		Intact: func(b batch.Batch, at int64) bool {
			return cover(Range{From: b.BaseOffset(), To: b.NextOffset(), Start: at, End: at + int64(b.Size())})
		},
		Found: func(r Range) bool {
			found = append(found, r)
			return r.Suspected || cover(r)
		},
	}.Run()
	if err != nil || position != int64(size) || next != end {
		t.Fatalf("ended at position %d and offset %d: %v", position, next, err)
	}
	return found
}

func TestEveryFlippedBitIsLocated(t *testing.T) {
	data := testSegment(t, 5)
	for bit := range 8 * len(data) {
		data[bit/8] ^= 1 << (bit % 8)
		from := int64(2 * (bit / 8 / (len(data) / 5)))
		if found := scanAll(t, bytes.NewReader(data), len(data), 10); len(found) != 1 || found[0].From != from || found[0].To != from+2 {
			t.Fatalf("byte %d, bit %d: %+v", bit/8, bit%8, found)
		}
		data[bit/8] ^= 1 << (bit % 8)
	}
}

// badSecondSector fails each read that touches it.
type badSecondSector struct{ io.ReaderAt }

func (f badSecondSector) ReadAt(p []byte, off int64) (int, error) {
	if off < 2*sectorBytes && off+int64(len(p)) > sectorBytes {
		return 0, syscall.EIO
	}
	return f.ReaderAt.ReadAt(p, off)
}

func TestUnreadableSectorIsDamage(t *testing.T) {
	data := testSegment(t, 200)
	size := int64(len(data) / 200)
	found := scanAll(t, SkipBadSectors{badSecondSector{bytes.NewReader(data)}}, len(data), 400)
	if len(found) != 1 || found[0].Start != sectorBytes/size*size || found[0].End != (2*sectorBytes/size+1)*size {
		t.Fatalf("%+v", found)
	}
}

func FuzzScan(f *testing.F) {
	f.Add(testSegment(f, 5))
	f.Fuzz(func(t *testing.T, data []byte) { scanAll(t, bytes.NewReader(data), len(data), 10) })
}
