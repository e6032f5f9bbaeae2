package grammar

import (
	"slices"
	"strings"
	"testing"
)

func TestValuesArePrintedWithTheirUnits(t *testing.T) {
	for assignment, want := range map[string]string{
		"retention.ms=604800000": "7d", "retention.ms=7": "7ms", "segment.ms=5400001": "1h30m1ms", "log.retention.hours=168": "7d",
		"retention.ms=-1": "unlimited", "log.retention.bytes=-1": "unlimited", "flush.ms=9223372036854775807": "unlimited",
		"log.cleaner.io.max.bytes.per.second=1.7976931348623157E308": "unlimited", "local.retention.bytes=-2": "as retention.bytes",
		"segment.bytes=1073741824": "1.0 GiB", "producer_byte_rate=1048576": "1.0 MiB/s", "connection_creation_rate=3": "connections/s",
		"socket.send.buffer.bytes=-1": "", "segment.jitter.ms=0": "", "min.insync.replicas=2": "", "retention.ms=soon": "", "retention.ms=NaN": "",
	} {
		key, value, _ := strings.Cut(assignment, "=")
		if got := meaningOf(key, value); got != want {
			t.Errorf("%s means %q, want %q", assignment, got, want)
		}
	}
	for _, ms := range []int64{1, 999, 61_000, 86_400_001, 31 * 86_400_000} {
		if d, err := Duration(FormatMs(ms)); err != nil || d.Milliseconds() != ms {
			t.Errorf("%s is read back as %v, %v", FormatMs(ms), d, err)
		}
	}
}

func TestMisspeltKeysFindTheNearest(t *testing.T) {
	keys := slices.Values([]string{"retention.ms", "producer_byte_rate"})
	for name, want := range map[string]string{"RETENSION_MS": "retention.ms", "producer-byte-rate": "producer_byte_rate", "speed": ""} {
		if got := NearestKey(name, keys); got != want {
			t.Errorf("%s is nearest to %q, want %q", name, got, want)
		}
	}
}

func TestSynonymInMs(t *testing.T) {
	for _, c := range []struct {
		key, synonym, value string
		want                int64 // 0 if the value is not converted
	}{
		{"retention.ms", "log.retention.hours", "2", 7_200_000},
		{"retention.ms", "log.retention.minutes", "-1", -60_000},
		{"retention.ms", "log.retention.ms", "2", 0},
		{"retention.bytes", "log.retention.hours", "2", 0},
		{"retention.ms", "log.retention.hours", "9000000000000000", 0},
	} {
		if got, ok := SynonymInMs(c.key, c.synonym, c.value); got != c.want || ok != (c.want != 0) {
			t.Errorf("%s=%s as %s: got %d and %v, want %d", c.synonym, c.value, c.key, got, ok, c.want)
		}
	}
}
