package mirror

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/protocol/batch"
)

// build returns a batch with a record for each value but "-", which stands for one that compaction has removed.
func build(t testing.TB, options batch.Options, values string) batch.Batch {
	t.Helper()
	builder := batch.NewBuilder(options)
	for i, value := range strings.Fields(values) {
		if value != "-" {
			builder.AppendAt(batch.Record{OffsetDelta: int32(i), Timestamp: 1000, Value: []byte(value)})
		}
	}
	b, err := builder.Build()
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func textOfBatch(t *testing.T, b batch.Batch) (text string) {
	t.Helper()
	err := b.Each(func(r batch.Record) error {
		text += fmt.Sprintf("%d=%s ", b.BaseOffset()+int64(r.OffsetDelta), r.Value)
		return nil
	})
	if err != nil || b.CheckCRC() != nil {
		t.Fatal(err, b.CheckCRC())
	}
	return text
}

func TestTrimKeepsOffsetsAndTheTransaction(t *testing.T) {
	options := batch.Options{BaseOffset: 10, Codec: batch.CodecZstd, Transactional: true, Producer: &batch.Producer{ID: 7, Epoch: 2}}
	original := build(t, options, "a b - d")
	for from, want := range map[int64]string{11: "11=b 13=d ", 12: "13=d ", 13: "13=d "} {
		b, err := trim(original, from)
		if err != nil {
			t.Fatal(err)
		}
		if got := textOfBatch(t, b); got != want || b.BaseOffset() != from || b.NextOffset() != 14 || !b.IsTransactional() || b.ProducerID() != 7 {
			t.Errorf("from %d: got %q at %d to %d of producer %d, want %q", from, got, b.BaseOffset(), b.NextOffset(), b.ProducerID(), want)
		}
	}
	b, err := trim(original.AppendEmpty(nil), 12)
	if err != nil || b.RecordCount() != 0 || b.BaseOffset() != 12 || b.NextOffset() != 14 {
		t.Errorf("an empty batch became %v: %v", b, err)
	}
}

func TestOnlyCommonRecordsAreCompared(t *testing.T) {
	ours := build(t, batch.Options{BaseOffset: 10}, "a - c d")
	for _, test := range []struct {
		base   int64
		values string
		want   int64
	}{
		{10, "a b c d", -1},
		{10, "- x c d", -1},
		{12, "c d e", -1},
		{14, "x", -1},
		{10, "a b x y", 12},
		{13, "x", 13},
		{8, "x y z", 10},
	} {
		offset, differs, err := firstDifference(ours, build(t, batch.Options{BaseOffset: test.base, Codec: batch.CodecLZ4}, test.values))
		if err != nil || differs != (test.want >= 0) || differs && offset != test.want {
			t.Errorf("%v: got %d, %t, %v", test, offset, differs, err)
		}
	}
}

func TestRunCopiesOnlyAfterARebuiltBatch(t *testing.T) {
	a, b, c := build(t, batch.Options{}, "a"), build(t, batch.Options{BaseOffset: 1}, "b"), build(t, batch.Options{BaseOffset: 2}, "c")
	response := slices.Concat(a, b, c, c[:20])
	before := bytes.Clone(response)
	batches, err := split(response, 0)
	if err != nil || len(batches) != 3 {
		t.Fatalf("got %d batches: %v", len(batches), err)
	}
	var shared, copied run
	for _, got := range batches {
		shared.add(got.Batch, got)
	}
	if &shared.bytes[0] != &response[0] || !bytes.Equal(shared.bytes, slices.Concat(a, b, c)) {
		t.Error("batches that lie in the response were copied or changed")
	}
	rebuilt := build(t, batch.Options{BaseOffset: 1}, "longer")
	copied.add(batches[0].Batch, batches[0])
	copied.add(rebuilt, batches[1])
	copied.add(batches[2].Batch, batches[2])
	if !bytes.Equal(copied.bytes, slices.Concat(a, rebuilt, c)) || !bytes.Equal(response, before) {
		t.Error("a rebuilt batch has damaged the run or the response")
	}
}

// FuzzResponse feeds a source's bytes to all that reads them before the log does.
func FuzzResponse(f *testing.F) {
	ours := build(f, batch.Options{}, "a b c")
	f.Add([]byte(slices.Concat(ours, build(f, batch.Options{BaseOffset: 3, Codec: batch.CodecGzip}, "d - f"))))
	f.Fuzz(func(t *testing.T, response []byte) {
		batches, _ := split(response, 0)
		for _, b := range batches {
			_, _, _ = firstDifference(ours, b.Batch)
			if from := b.BaseOffset() + 1; b.BaseOffset() >= 0 && from < b.NextOffset() {
				if trimmed, err := trim(b.Batch, from); err == nil && trimmed.BaseOffset() != from {
					t.Errorf("the trimmed batch begins at %d, not %d", trimmed.BaseOffset(), from)
				}
			}
		}
	})
}
