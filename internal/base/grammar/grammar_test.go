package grammar

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"
)

// expect compares the printed results of a parser. An empty result stands for an error.
func expect[T any](t *testing.T, parse func(string) (T, error), cases map[string]string) {
	t.Helper()
	for text, want := range cases {
		if got, err := parse(text); (err != nil) != (want == "") || err == nil && fmt.Sprint(got) != want {
			t.Errorf("%q is %v, %v; want %q", text, got, err, want)
		}
	}
}

func TestIntegers(t *testing.T) {
	expect(t, Integer, map[string]string{"5,541": "5541", "-1,000,000": "-1000000", " 7 ": "7", "0,3": "", "1,23": "", "": "", "1.5": ""})
}

func TestSizes(t *testing.T) {
	expect(t, Size, map[string]string{
		"0": "0", "500": "500", "50MB": "50000000", "1.5GiB/s": "1610612736", "10 kB": "10000", "38.4 MiB": "40265318", "5,541 bytes": "5541", "2Gi": "2147483648",
		"9223372036854775807": "9223372036854775807", "": "", "MB": "", "-1": "", "0.1": "", "5Mb": "", "1e99": "", "99999999999GB": "", "1,5MB": "",
	})
	for _, n := range []int64{0, 1023, 1024, 40217803, math.MaxInt64 / 2} {
		if got, err := Size(FormatSize(n)); err != nil || math.Abs(float64(got-n)) > float64(n)/20 {
			t.Errorf("%d is printed as %s, which is read as %d, %v", n, FormatSize(n), got, err)
		}
	}
}

func TestDurations(t *testing.T) {
	expect(t, Duration, map[string]string{
		"0": "0s", "1h30m": "1h30m0s", "7d": "168h0m0s", "1d12h": "36h0m0s", "2w": "336h0m0s", "5 min": "5m0s", "3 days": "72h0m0s", "500 ms": "500ms", "-1d": "-24h0m0s",
		"": "", "5": "", "d": "", "1y": "", "1..5d": "", "--1d": "", "999999999d": "",
	})
}

var noon = time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)

func TestTimes(t *testing.T) {
	expect(t, func(text string) (string, error) {
		got, err := Time(text, noon)
		return got.UTC().Format("01-02 15:04:05.999"), err
	}, map[string]string{
		"now": "01-31 12:00:00", "2026-01-30T10:00:00+01:00": "01-30 09:00:00", "2026-01-30 18:51:47": "01-30 18:51:47", "2026-01-30": "01-30 00:00:00",
		"2026-01-30T18:40:00.250": "01-30 18:40:00.25", "2026-01-30 18:40 UTC": "01-30 18:40:00", "2026-01-30 18:51:47 (17h8m13s ago)": "01-30 18:51:47",
		"today": "01-31 00:00:00", "yesterday": "01-30 00:00:00", "1d": "01-30 12:00:00", "-15m": "01-31 11:45:00", "2 h ago": "01-31 10:00:00",
		"": "", "0": "", "1200": "", "tomorrow": "", "--5m": "", "1969-12-31T23:59:59.999Z": "", "999999h": "", "2026-02-30": "",
	})
}

func TestTopics(t *testing.T) {
	expect(t, Topics, map[string]string{
		"orders": "[{orders []}]", "topics/orders": "[{orders []}]", "topic:orders": "[{orders []}]", "/topics/orders": "[{orders []}]",
		"orders/0,3": "[{orders [0 3]}]", "orders:0": "[{orders [0]}]", "topics/orders/0": "[{orders [0]}]", "topics/orders/partitions/0": "[{orders [0]}]",
		"orders-0": "[{orders-0 []} {orders [0]}]", "eu-orders": "[{eu-orders []}]", "orders-1/0": "[{orders-1 [0]}]", "topics/0": "[{topics [0]} {0 []}]",
		"topics/orders-0": "[{orders-0 []}]", "/topics/orders-0": "[{orders-0 []}]", "topic:orders-0": "[{orders-0 []}]",
		"partitions/orders-0": "[{orders [0]}]", "partitions/0": "[{partitions [0]}]", "partitions/orders": "",
		"": "", "orders/": "", "orders/x": "", "/0": "", "orders/-1": "", "a/b/0": "",
	})
	expect(t, func(text string) (string, error) {
		topic, index, err := Partition(text)
		return fmt.Sprint(topic, " ", index), err
	}, map[string]string{"a-1-2": "a-1 2", "topics/a/partitions/2": "a 2", "a": "", "a/1,2": ""})
}

func TestNames(t *testing.T) {
	expect(t, NodeID, map[string]string{"1": "1", "brokers/1": "1", "controller:2": "2", "topics/1": "", "-1": "", "brokers/": ""})
	expect(t, func(text string) (string, error) { return Name(text, "user"), nil }, map[string]string{
		"alice": "alice", "users/alice": "alice", "User:alice": "alice", "users": "users", "groups/a": "groups/a",
	})
}

func TestEscapes(t *testing.T) {
	expect(t, func(text string) (string, error) { return Escapes(text), nil }, map[string]string{
		`a\tb\n`: "a\tb\n", `\x1f\xFF\0`: "\x1f\xff\x00", `\\t`: `\t`, `\`: `\`, `\q\x1`: `\q\x1`,
	})
}

func FuzzParsers(f *testing.F) {
	for _, text := range []string{"1.5GiB/s", "topics/orders/partitions/0,3", "1d12h", "2026-01-30 18:51:47", `\x1f`} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if n, err := Size(text); err == nil && n < 0 {
			t.Errorf("%q is the size %d", text, n)
		}
		if d, err := Duration(text); err == nil && d < 0 && !strings.Contains(text, "-") {
			t.Errorf("%q is the duration %v", text, d)
		}
		if at, err := Time(text, noon); err == nil && at.Unix() < 0 {
			t.Errorf("%q is the time %v", text, at)
		}
		meanings, _ := Topics(text)
		for _, m := range meanings {
			if m.Name == "" || slices.ContainsFunc(m.Partitions, func(p int32) bool { return p < 0 }) {
				t.Errorf("%q means %v", text, m)
			}
		}
		if got := Escapes(text); len(got) > len(text) {
			t.Errorf("%q has grown to %q", text, got)
		}
	})
}
