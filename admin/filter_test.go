package admin

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/internal/base/fieldfilter"
)

var filtered = Record{
	Key: []byte("4711\t"), Value: []byte("\x00binary"), DecodedValue: []byte(`{"state":"paid"}`),
	Headers: []Header{{Key: "trace", Value: []byte("a=b")}, {Key: "trace", Value: []byte("second")}, {Key: "flag"}},
}

func TestFilters(t *testing.T) {
	for text, want := range map[string]bool{
		"paid": true, "471": true, "second": true, "fla": true, "binary": false, "": true, "keys=4711": false,
		`key=4711\t`: true, "key=4711": false, "key~^47": true, "key~11": true, "value~4711": false, `value~"state":"(paid|sent)"`: true,
		"header:flag": true, "header:fla": false, "header:trace=a=b": true, "header:trace=second": true, "header:trace~^b": false, "header:flag=": true,
	} {
		if f, err := ParseFilter(text); err != nil || f.Matches(&filtered) != want {
			t.Errorf("%s: got %t, %v", text, !want, err)
		}
	}
	if _, err := ParseFilter("key~("); err == nil {
		t.Error("an invalid pattern is accepted")
	}
}

func FuzzFilter(f *testing.F) {
	f.Add("header:trace~^a")
	f.Fuzz(func(t *testing.T, text string) {
		if filter, err := ParseFilter(text); err == nil && filter.Matches(&filtered) != filter.Matches(new(filtered)) {
			t.Errorf("%q gives two results", text)
		}
	})
}

func TestFilterMatchesDecodedStringWithoutQuotes(t *testing.T) {
	r := &Record{DecodedKey: []byte(`"4711"`), DecodedValue: []byte(`"paid"`)}
	for text, want := range map[string]bool{"key=4711": true, `key="4711"`: true, "value~^paid$": true, "key=471": false} {
		if f, err := ParseFilter(text); err != nil || f.Matches(r) != want {
			t.Errorf("%s: got %t, %v", text, f.Matches(r), err)
		}
	}
}

func TestRecordIsUnreadableOnlyIfAFilterNeedsTheUndecodedPart(t *testing.T) {
	r := &Record{Key: []byte("k"), Value: []byte("\x00\x00\x00\x00\x01raw"), DecodeError: "it is too large"}
	for want, searches := range map[fieldfilter.Result][][]string{
		fieldfilter.True:    {{"key=k"}, {"raw"}},
		fieldfilter.False:   {{"key=other"}, {"header:h"}, {"PAID", "key=other"}},
		fieldfilter.Unknown: {{"PAID"}, {"value~PAID", "key=k"}},
	} {
		for _, texts := range searches {
			var filters []Filter
			for _, text := range texts {
				filter, _ := ParseFilter(text)
				filters = append(filters, filter)
			}
			if got := (Selection{Filters: filters}).evaluate(new(fieldfilter.Matcher), r); got != want {
				t.Errorf("%q: got %d, want %d", texts, got, want)
			}
		}
	}
}

func TestCancellationEndsARegexpWithinARecord(t *testing.T) {
	long := bytes.Repeat([]byte("x"), 900_000)
	fetched := []*kgo.Record{{Key: long, Value: long, Headers: []kgo.RecordHeader{{Key: "h", Value: long}}}}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for _, part := range []string{"key", "value", "header:h"} {
		filter, err := ParseFilter(part + "~.{700}y")
		if err != nil {
			t.Fatal(err)
		}
		_, examined, err := Selection{Filters: []Filter{filter}}.pick(ctx, fetched, 1, time.Time{})
		if examined != 0 || !errors.Is(err, context.Canceled) {
			t.Errorf("%s: examined %d: %v", part, examined, err)
		}
	}
}
