package grammar

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// timeUnits are the ends of the keys whose values are durations, with their units in milliseconds.
var timeUnits = []struct {
	suffix string
	ms     int64
}{{".ms", 1}, {".seconds", 1000}, {".minutes", 60_000}, {".hours", 3_600_000}, {".days", 86_400_000}}

// CutTimeUnit splits a key such as log.retention.hours into log.retention and the milliseconds of
// its unit. These are 0 for another key.
func CutTimeUnit(key string) (stem string, ms int64) {
	for _, unit := range timeUnits {
		if stem, ok := strings.CutSuffix(key, unit.suffix); ok {
			return stem, unit.ms
		}
	}
	return key, 0
}

// SynonymInMs converts the value of a synonym such as log.retention.hours for a key that counts
// milliseconds. It returns false for other pairs of keys, and for a value that is no 32-bit integer.
func SynonymInMs(key, synonym, value string) (ms int64, ok bool) {
	_, unit := CutTimeUnit(key)
	_, synonymUnit := CutTimeUnit(synonym)
	n, err := strconv.ParseInt(value, 10, 32)
	if err != nil || unit != 1 || synonymUnit <= 1 {
		return 0, false
	}
	return n * synonymUnit, true
}

func hasSuffix(key string, suffixes ...string) bool {
	return slices.ContainsFunc(suffixes, func(suffix string) bool { return strings.HasSuffix(key, suffix) })
}

// IsRateKey reports whether the value of a config or a quota is in bytes per second.
func IsRateKey(key string) bool {
	return hasSuffix(key, ".bytes.per.second", ".throttled.rate", "_byte_rate")
}

// IsSizeKey reports whether the value of a config is in bytes.
func IsSizeKey(key string) bool { return hasSuffix(key, ".bytes", ".buffer.size") }

// FormatMs formats a positive number of milliseconds exactly, as in 7d or 1h30m.
func FormatMs(ms int64) (text string) {
	for i, name := range slices.Backward([]string{"ms", "s", "m", "h", "d"}) {
		if count := ms / timeUnits[i].ms; count > 0 {
			text, ms = text+strconv.FormatInt(count, 10)+name, ms%timeUnits[i].ms
		}
	}
	return text
}

// WithUnit adds its meaning to the value of a config or a quota, as in 604800000 (7d). It returns
// any other value as it is.
func WithUnit(key, value string) string {
	if meaning := meaningOf(key, value); meaning != "" {
		return value + " (" + meaning + ")"
	}
	return value
}

func meaningOf(key, value string) string {
	n, err := strconv.ParseFloat(value, 64)
	stem, unitMs := CutTimeUnit(key)
	limit := unitMs > 0 || IsSizeKey(key) || IsRateKey(key) || strings.HasSuffix(key, ".messages")
	retention := strings.HasSuffix(strings.TrimSuffix(stem, ".bytes"), "retention")
	switch {
	case err != nil || math.IsNaN(n):
	case limit && n >= math.MaxInt64, retention && n == -1:
		return "unlimited"
	case retention && n == -2 && strings.Contains(key, "local."):
		return "as " + strings.Replace(key, "local.", "", 1)
	case n <= 0:
	case unitMs > 0 && n*float64(unitMs) < 1<<53: // a float has every whole number below that
		return FormatMs(int64(n) * unitMs)
	case IsSizeKey(key):
		return FormatSize(int64(n))
	case IsRateKey(key):
		return FormatSize(int64(n)) + "/s"
	case key == "request_percentage":
		return "% of one thread"
	case key == "controller_mutation_rate":
		return "partitions/s"
	case key == "connection_creation_rate":
		return "connections/s"
	}
	return ""
}

// WithoutUnit converts a config value such as 7d or 1GiB to the unit in its key's name. It leaves
// any other value to the broker's validation.
func WithoutUnit(key, value string) string {
	switch {
	case strings.HasSuffix(key, ".ms"):
		if d, err := Duration(value); err == nil && d >= 0 && d%time.Millisecond == 0 {
			return strconv.FormatInt(d.Milliseconds(), 10)
		}
	case IsSizeKey(key), IsRateKey(key):
		if _, notPlain := strconv.ParseFloat(value, 64); notPlain != nil {
			if n, err := Size(value); err == nil {
				return strconv.FormatInt(n, 10)
			}
		}
	}
	return value
}
