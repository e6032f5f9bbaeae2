package admin

import (
	"context"
	"strings"
	"testing"

	"github.com/klamm/klamm/protocol/batch"
)

// compactedCopy has one word per offset: key=value, key= for a tombstone, a leading + for
// a transactional record, commit, abort, or _ for a removed record.
func compactedCopy(t *testing.T, broker int32, text string) *replicaCopy {
	var log []batch.Batch
	for offset, word := range strings.Fields(text) {
		word, transactional := strings.CutPrefix(word, "+")
		key, value, isData := strings.Cut(word, "=")
		r := batch.Record{Key: []byte(key), Value: append([]byte(nil), value...)}
		if !isData {
			r.Key = []byte{0, 0, 0, byte(boolInt(word == "commit"))}
		}
		builder := batch.NewBuilder(batch.Options{BaseOffset: int64(offset), Transactional: transactional, Control: !isData, Producer: &batch.Producer{ID: 7}})
		if word != "_" {
			builder.Append(r)
		}
		b, err := builder.Build()
		if err != nil {
			t.Fatal(err)
		}
		log = append(log, b)
	}
	end := int64(len(log))
	return &replicaCopy{broker: broker, highWatermark: end, read: func(_ context.Context, offset int64) ([]batch.Batch, int64, error) {
		return log[offset:min(offset+2, end)], end, nil
	}}
}

func TestCompactedReplicasAreComparedByTheirSurvivors(t *testing.T) {
	for _, c := range []struct{ one, two, problem string }{
		{"a=1 b=1 a=2 b=", "_ _ a=2 _", ""},
		{"a=1 +a=2 abort", "a=1 _ _", ""},
		{"+a=1 a=2 commit", "_ a=2 _", ""},
		{"a=1 b=1", "_ b=1 a=2", ""},
		{"a=1 +a=2", "_ +a=2 commit", ""},
		{"b=1 _ _", "b=1 a=1 _", "broker 2 has the current values of 1 key(s) that differ or are absent on broker 1, the first at offset 1"},
		{"a=1 a=", "a=1 _", "broker 2 has the current values of 1 key(s)"},
		{"a=1 b=1", "_ b=1", "broker 1 has the current values of 1 key(s)"},
		{"+a=1 _ +b=1 commit", "_ _ +b=1 commit", "broker 1 has the current values of 1 key(s)"},
		{"+a=1 _", "_ _", "producer 7 has an open transaction on broker 1"},
	} {
		out := VerifiedPartition{Equal: true}
		err := out.compare(t.Context(), []*replicaCopy{compactedCopy(t, 1, c.one), compactedCopy(t, 2, c.two)}, true)
		if err != nil || out.Equal != (c.problem == "") || !strings.Contains(strings.Join(out.Problems, "\n"), c.problem) {
			t.Errorf("%q and %q: equal %t, problems %q, error %v", c.one, c.two, out.Equal, out.Problems, err)
		}
	}
}
