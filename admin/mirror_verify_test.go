package admin

import (
	"context"
	"strings"
	"testing"

	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/protocol/batch"
)

func expectComparison(t *testing.T, name string, here, there *replicaCopy, compact bool, problem string) {
	t.Helper()
	out := VerifiedCopy{To: here.highWatermark}
	err := out.compare(t.Context(), here, there, compact)
	if got := strings.Join(out.Problems, "\n"); err != nil || (got == "") != (problem == "") || !strings.Contains(got, problem) {
		t.Errorf("%s: problems %q, error %v; want %q", name, got, err, problem)
	}
}

func TestCopyIsComparedRecordByRecord(t *testing.T) {
	for _, c := range []struct{ here, there, problem string }{
		{"0:ab 2:cd", "0:ab 2:cd 4:e", ""},
		{"0:a 1:bcd", "0:abcde", ""},
		{"0:ab 2:cd", "0:ab 2:cx 4:e", "at offset 3"},
		{"0:a 2:cd", "0:ab 2:cd 4:e", "at offset 1"},
		{"0:ab 2:cd", "0:ab 3:de", "at offset 2"},
	} {
		expectComparison(t, c.here+" and "+c.there, fakeCopy(t, holderMirror, 0, 4, 1, c.here), fakeCopy(t, holderSource, 0, 5, 2, c.there), false, c.problem)
	}
}

func TestCopyThatMissedATombstoneOrAMarkerDiffers(t *testing.T) {
	for _, c := range []struct{ here, there, problem string }{
		{"a=1 b=1 a=2", "_ b=1 a=2", ""},
		{"a=1 +b=1", "a=1 +b=1", ""},
		{"a=1 +b=1", "a=1 +b=1 +commit", ""},
		{"a=1 _ b=1", "_ _ b=1", "the copy has the current values of 1 key(s) that differ or are absent on the source"},
		{"+a=1 _ b=1", "_ _ b=1", "open transaction on the copy"},
		{"+a=1 _ +b=1 +commit", "_ _ +b=1 +commit", "the copy has the current values of 1 key(s)"},
	} {
		here := compactedCopy(t, holderMirror, c.here)
		read := here.read
		here.read = func(ctx context.Context, offset int64) ([]batch.Batch, int64, error) {
			batches, highWatermark, err := read(ctx, offset)
			for _, b := range batches {
				b.SetProducer(batch.Producer{ID: 7 + point.ProducerIDShift})
			}
			return batches, highWatermark, err
		}
		there := compactedCopy(t, holderSource, c.there)
		stored := there.read
		there.read = func(ctx context.Context, offset int64) (fetched []batch.Batch, _ int64, _ error) {
			batches, highWatermark, err := stored(ctx, offset)
			for _, b := range batches { // the comparison changes what it has fetched
				fetched = append(fetched, append(batch.Batch(nil), b...))
			}
			return fetched, highWatermark, err
		}
		expectComparison(t, c.here+" and "+c.there, here, there, true, c.problem)
	}
}
