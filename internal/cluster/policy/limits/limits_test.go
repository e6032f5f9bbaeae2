package limits

import (
	"fmt"
	"math"
	"reflect"
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]string{
		" ":                                  "",
		"retention.ms=1h..30d":               "retention.ms 3.6e+06..2.592e+09",
		"retention.ms=1000..-1":              "retention.ms 1000..+Inf",
		"retention.bytes=-1":                 "retention.bytes +Inf..+Inf",
		"segment.bytes=..1GiB":               "segment.bytes -Inf..1.073741824e+09",
		"compression.zstd.level=-5..3":       "compression.zstd.level -5..3",
		"min.cleanable.dirty.ratio=0.1..0.5": "min.cleanable.dirty.ratio 0.1..0.5",
		" a = 2 .. , b = x | y ":             "a 2..+Inf b [x y]",

		"retention.ms=-1..5": "empty range",
		"a=3..2":             "empty range",
		"a=1,a=2":            "two limits",
		"a=1,":               "is not KEY",
		"a":                  "is not KEY",
		"=1":                 "is not KEY",
		"a=..":               "is not KEY",
		"a=0...5":            "is not KEY",
		"a=x..y":             "is not KEY",
		"a=NaN..":            "is not KEY",
		"a=x|":               "is not KEY",
	} {
		all, err := Parse(text)
		var parts []string
		for _, l := range all {
			if l.Words != nil {
				parts = append(parts, fmt.Sprint(l.Key, " ", l.Words))
			} else {
				parts = append(parts, fmt.Sprint(l.Key, " ", l.Min, "..", l.Max))
			}
		}
		if got := strings.Join(parts, " "); err == nil && got != want || err != nil && (want == "" || !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: got %q and %v, want %q", text, got, err, want)
		}
	}
}

func TestAChangeMayOnlyApproachTheLimit(t *testing.T) {
	l := Limit{Key: "retention.ms", Min: 10, Max: 20}
	for _, test := range []struct {
		before, after float64
		allowed       bool
	}{
		{15, 10, true},
		{15, 20, true},
		{15, 9, false},
		{15, 21, false},
		{15, -1, false},
		{15, math.NaN(), false},
		{5, 5, true},
		{5, 6, true},
		{5, 4, false},
		{1, 21, false}, // nearer, but a new violation
		{-1, 1000, true},
		{1000, -1, false},
	} {
		if got := l.AllowsChange(Value{Number: test.before}, Value{Number: test.after}); got != test.allowed {
			t.Errorf("from %v to %v: allowed is %t", test.before, test.after, got)
		}
	}
}

// An accepted list has no empty range, and means the same when it is written out again.
func FuzzParse(f *testing.F) {
	for _, seed := range []string{"retention.ms=1h..30d,min.insync.replicas=2..", "cleanup.policy=compact|delete", "a=..-1", "retention.bytes=1GiB", "a=0...5,"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		all, err := Parse(text)
		if err != nil {
			return
		}
		var entries []string
		for _, l := range all {
			if !(l.Min <= l.Max) || !l.Allows(Value{Number: l.Max, Words: l.Words}) {
				t.Errorf("%+v allows no value", l)
			}
			entries = append(entries, l.Key+"="+l.Text)
		}
		if again, err := Parse(strings.Join(entries, ",")); err != nil || !reflect.DeepEqual(again, all) {
			t.Errorf("%+v became %+v, %v", all, again, err)
		}
	})
}
