package admin

import (
	"encoding/json"
	"math"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var noon = time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)

func TestPositions(t *testing.T) {
	for text, want := range map[string]Position{
		"start": {}, "earliest": {}, "0": {}, "end": {fromEnd: true}, "1200": {offset: 1200}, "-10": {offset: 10, fromEnd: true},
		"5,541": {offset: 5541}, "1d": {time: noon.AddDate(0, 0, -1)}, "2026-01-31 12:00:00": {time: noon},
		"15m": {time: noon.Add(-15 * time.Minute)}, "-2h": {time: noon.Add(-2 * time.Hour)}, "2026-01-31T12:00:00Z": {time: noon},
	} {
		if got, err := ParsePosition(text, noon); err != nil || got != want {
			t.Errorf("%s is %+v, %v; want %+v", text, got, err, want)
		}
	}
	// A time before 1970 would become one of ListOffsets' special timestamps.
	for _, text := range []string{"", "--5", "--5m", "1.5", "1969-12-31T23:59:59.999Z", "999999h", "9223372036854775808"} {
		if got, err := ParsePosition(text, noon); err == nil {
			t.Errorf("%q is accepted as %+v", text, got)
		}
	}
}

func FuzzPosition(f *testing.F) {
	for _, text := range []string{"end", "-10", "15m", "2026-01-31T12:00:00Z"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if p, err := ParsePosition(text, noon); err == nil && (p.offset < 0 || !p.time.IsZero() && p.time.UnixMilli() < 0) {
			t.Errorf("%q is %+v", text, p)
		}
	})
}

func TestConfigResources(t *testing.T) {
	for text, want := range map[string]string{
		"topics/orders": "topics/orders", "topic:orders": "topics/orders", "groups/a/b:c": "groups/a/b:c", "brokers": "brokers",
		"broker/1": "brokers/1", "broker-loggers/1": "broker-loggers/1",
		"orders": "", "topics": "", "topics/": "", "brokers/": "", "brokers/x": "", "brokers/-1": "", "broker-loggers": "",
	} {
		if got, err := ParseConfigResource(text); (err != nil) != (want == "") || err == nil && got.String() != want {
			t.Errorf("%s is %v, %v; want %q", text, got, err, want)
		}
	}
}

func FuzzConfigResource(f *testing.F) {
	f.Add("topic:orders")
	f.Add("brokers")
	f.Fuzz(func(t *testing.T, text string) {
		if r, err := ParseConfigResource(text); err == nil {
			if again, err := ParseConfigResource(r.String()); err != nil || again != r {
				t.Errorf("%q is %v, which is read as %v, %v", text, r, again, err)
			}
		}
	})
}

func TestAnyTimestampFitsJSON(t *testing.T) {
	records, _, _ := Selection{}.pick(t.Context(), []*kgo.Record{{Timestamp: time.UnixMilli(math.MaxInt64)}, {Timestamp: time.UnixMilli(math.MinInt64)}}, 2, time.Time{})
	if _, err := json.Marshal(records); err != nil || len(records) != 2 {
		t.Error(err)
	}
}
