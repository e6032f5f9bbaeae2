package grammar

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"
)

var groupedDigits = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^-?\d{1,3}(,\d{3})+$`) })

// Integer reads a whole number, whose digits may be grouped as in 5,541.
func Integer(text string) (int64, error) {
	digits := strings.TrimSpace(text)
	if groupedDigits().MatchString(digits) {
		digits = strings.ReplaceAll(digits, ",", "")
	}
	n, err := strconv.ParseInt(digits, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%q is not a whole number", text)
	}
	return n, nil
}

var byteUnits = map[string]float64{
	"B": 1, "bytes": 1, "k": 1e3, "K": 1e3, "kB": 1e3, "KB": 1e3, "M": 1e6, "MB": 1e6, "G": 1e9, "GB": 1e9, "T": 1e12, "TB": 1e12,
	"Ki": 1 << 10, "KiB": 1 << 10, "Mi": 1 << 20, "MiB": 1 << 20, "Gi": 1 << 30, "GiB": 1 << 30, "Ti": 1 << 40, "TiB": 1 << 40,
	"PiB": 1 << 50, "EiB": 1 << 60, "": 1,
}

// Size reads a number of bytes, such as 500000, 50MB or 38.4 MiB. A rate may end in /s.
func Size(text string) (int64, error) {
	rest := strings.TrimSuffix(strings.TrimSpace(text), "/s")
	unit := strings.TrimLeft(rest, "0123456789.,")
	digits, factor := strings.TrimSuffix(rest, unit), byteUnits[strings.TrimSpace(unit)]
	whole, notWhole := Integer(digits)
	if notWhole == nil && factor == 1 {
		return whole, nil // a float would round it
	}
	number, err := strconv.ParseFloat(digits, 64)
	if notWhole == nil {
		number, err = float64(whole), nil
	}
	if number *= factor; err != nil || factor == 0 || number >= math.MaxInt64 || (number > 0 && number < 1) {
		return 0, fmt.Errorf("%q is not a number of bytes, such as 500000, 50MB or 1GiB", text)
	}
	return int64(number), nil
}

// FormatSize formats a number of bytes with a binary unit. A negative one is unknown.
func FormatSize(n int64) string {
	switch {
	case n < 0:
		return "?"
	case n < 1024:
		return fmt.Sprint(n, " B")
	}
	size, unit := float64(n)/1024, 0
	for ; size >= 1024; size /= 1024 {
		unit++
	}
	return fmt.Sprintf("%.1f %ciB", size, "KMGTPE"[unit])
}

const day = 24 * time.Hour

// longUnits are those that time.ParseDuration lacks.
var (
	longUnits    = map[string]time.Duration{"min": time.Minute, "d": day, "day": day, "days": day, "w": 7 * day}
	durationPart = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^([\d.]+) ?([a-zµ]+) ?`) })
)

// Duration reads a length of time, such as 500ms, 1h30m, 7d, 2w or "5 min". It may be negative.
func Duration(text string) (time.Duration, error) {
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	invalid := fmt.Errorf("%q is not a duration, such as 500ms, 90s, 15m, 2h or 7d", text)
	rest, negative := strings.CutPrefix(strings.TrimSpace(text), "-")
	var total float64
	for ok := true; ok; ok = rest != "" {
		part := durationPart().FindStringSubmatch(rest)
		if part == nil {
			return 0, invalid
		}
		number, err := strconv.ParseFloat(part[1], 64)
		unit, known := longUnits[part[2]]
		if !known && err == nil {
			unit, err = time.ParseDuration("1" + part[2])
		}
		if total += number * float64(unit); err != nil || total >= math.MaxInt64 {
			return 0, invalid
		}
		rest = rest[len(part[0]):]
	}
	if negative {
		total = -total
	}
	return time.Duration(total), nil
}

var timeLayouts = []string{time.RFC3339, "2006-01-02T15:04:05Z0700", "2006-01-02T15:04:05Z07", "2006-01-02T15:04:05 Z0700", "2006-01-02T15:04:05", "2006-01-02T15:04Z07:00", "2006-01-02T15:04", time.DateOnly}

// AbsoluteTime reads a date with an optional time of day, which is in UTC unless it has a zone.
func AbsoluteTime(text string) (_ time.Time, ok bool) {
	normalized := NormalizeTime(text)
	for _, layout := range timeLayouts {
		if t, err := time.Parse(layout, normalized); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}

// NormalizeTime turns the spelling of klamm's own output, such as "2026-01-31 12:00 UTC", into that of ISO 8601.
func NormalizeTime(text string) string {
	return strings.Replace(strings.TrimSuffix(text, " UTC"), " ", "T", 1)
}

// Time reads now, a time such as 2026-01-31T12:00:00Z, "2026-01-31 12:00:00.000" or 2026-01-31, or
// a duration such as 15m or "2 h ago" for that long before now. It refuses times before 1970.
func Time(text string, now time.Time) (time.Time, error) {
	// Some reports print a time together with its age.
	rest, _, _ := strings.Cut(strings.TrimSpace(text), " (")
	const day = 24 * time.Hour
	switch rest {
	case "now":
		return now, nil
	case "today":
		return now.UTC().Truncate(day), nil
	case "yesterday":
		return now.UTC().Truncate(day).Add(-day), nil
	}
	if t, ok := AbsoluteTime(rest); ok && t.Unix() >= 0 {
		return t, nil
	}
	if d, err := Duration(strings.TrimPrefix(strings.TrimSuffix(rest, " ago"), "-")); err == nil && d >= 0 && rest != "0" && now.Add(-d).Unix() >= 0 {
		return now.Add(-d), nil
	}
	return time.Time{}, fmt.Errorf("%q is not a time, such as 2026-01-31T12:00:00Z or 2026-01-31, or 15m or 7d for that long ago", text)
}

// Escapes replaces \t, \n, \r, \0, \\ and \xNN. Any other backslash stays as it is.
func Escapes(text string) string {
	return escape().ReplaceAllStringFunc(text, func(found string) string {
		if code, err := strconv.ParseUint(found[2:], 16, 8); err == nil {
			return string([]byte{byte(code)})
		}
		return map[byte]string{'t': "\t", 'n': "\n", 'r': "\r", '0': "\x00", '\\': `\`}[found[1]]
	})
}

var escape = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\\([tnr0\\]|x[[:xdigit:]]{2})`) })

// FormatTime prints Unix milliseconds so that Time reads them back exactly.
func FormatTime(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z") }
