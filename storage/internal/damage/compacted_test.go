package damage

import (
	"bytes"
	"slices"
	"testing"
)

func TestTornBatchIsNoEvidenceOfCompaction(t *testing.T) {
	size := len(testSegment(t, 1))
	shows := func(data []byte) bool { return ShowsCompaction(bytes.NewReader(data), 0, int64(len(data))) }
	for written := range size {
		data := testSegment(t, 5)
		clear(data[size+written : 2*size])
		if shows(data) {
			t.Errorf("a batch with only its first %d bytes shows compaction", written)
		}
		// With its length and magic, the torn batch does not hide a later gap.
		if written >= crcStart && !shows(slices.Delete(data, 3*size, 4*size)) {
			t.Errorf("a batch with only its first %d bytes hides the gap of a compaction", written)
		}
	}
}
