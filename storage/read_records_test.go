package storage

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"testing"
	"testing/iotest"

	"github.com/klamm/klamm/protocol/batch"
)

func TestConsumersGetAnEmptyBatchOnlyAtTheEnd(t *testing.T) {
	c := newCompactedLog(t)
	for i := range 60 {
		c.epoch++ // so that each batch leaves a header
		if c.put("overwritten="); i%40 < 5 && i%2 == 0 {
			c.put(fmt.Sprint(i, "=kept"))
		}
	}
	appendTest(t, c.Log, record(t, "without a key"), c.epoch)
	c.cleanAll()
	c.wait(deleteRetention)
	c.cleanDue()
	c.configure(func(cfg *LogConfig) { cfg.Compaction.Enabled = false })
	want := slices.Concat(slices.DeleteFunc(all(t, c.Log, 0), func(b batch.Batch) bool { return b.RecordCount() == 0 && b.NextOffset() < c.LEO() })...)
	for _, maxBytes := range []int{0, 200, 1 << 20} {
		var got []byte
		for offset := int64(0); offset < c.LEO(); {
			s, err := c.ReadRecords(offset, maxBytes, c.LEO(), true)
			check(t, err)
			data, err := s.Bytes()
			check(t, err)
			check(t, iotest.TestReader(io.NewSectionReader(s, 0, int64(s.Size())), data))
			s.Release()
			_, err = batch.Whole(data, func(b batch.Batch) error { offset = b.NextOffset(); return nil })
			if got = append(got, data...); err != nil || len(data) == 0 {
				t.Fatalf("%d bytes at offset %d: %v", len(data), offset, err)
			}
		}
		if !bytes.Equal(got, want) {
			t.Errorf("fetches of %d bytes return %d bytes, want %d", maxBytes, len(got), len(want))
		}
	}
}
