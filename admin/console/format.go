package console

import (
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/klamm/klamm/internal/base/grammar"
)

func utc(t time.Time) string { return t.UTC().Format(time.DateTime) }

// exactTime formats a timestamp in milliseconds, which is negative if there is none.
func exactTime(ms int64) string {
	return choose(ms < 0, "–", time.UnixMilli(ms).UTC().Format("2006-01-02 15:04:05.000"))
}

// number groups the digits of an integer. Negative numbers stand for unknown ones.
func number[N ~int | ~int32 | ~int64](n N) string {
	digits := fmt.Sprint(n)
	if n < 0 {
		return "–"
	}
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}

// counted formats a number with a noun that has a regular plural.
func counted(n int, noun string) string { return number(n) + " " + noun + choose(n == 1, "", "s") }

// ids formats node IDs. A single negative one stands for none.
func ids[ID ~int32](list ...ID) string {
	if text := strings.Trim(fmt.Sprint(list), "[]"); text != "" && list[0] >= 0 {
		return strings.ReplaceAll(text, " ", ", ")
	}
	return "–"
}

// ago takes a timestamp as exactTime does.
func ago(ms int64) string {
	t, now := time.UnixMilli(ms), time.Now()
	switch {
	case ms < 0:
		return "–"
	case now.Sub(t) < time.Second:
		return "just now"
	}
	return elapsed(t, now) + " ago"
}

func elapsed(from, to time.Time) string {
	switch d := max(0, to.Sub(from)); {
	case d < time.Second:
		return fmt.Sprint(d.Milliseconds(), " ms")
	case d < 2*time.Minute:
		return fmt.Sprint(int(d.Seconds()), " s")
	case d < 2*time.Hour:
		return fmt.Sprint(int(d.Minutes()), " min")
	case d < 48*time.Hour:
		return fmt.Sprint(int(d.Hours()), " h")
	default:
		return fmt.Sprint(int(d.Hours()/24), " days")
	}
}

// head returns the start of a text, cut between characters.
func head(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	for limit > 0 && !utf8.RuneStart(text[limit]) {
		limit--
	}
	return text[:limit]
}

// clip shortens a value for a table cell.
func clip(text string) string {
	if short := head(text, 240); short != text {
		return short + "…"
	}
	return text
}

// size formats a number of bytes, which is negative if it is unknown.
func size(bytes int64) string { return choose(bytes < 0, "–", grammar.FormatSize(bytes)) }

// words turns the name of an enum, such as ALTER_CONFIGS, into lower-case words.
func words(name string) string { return strings.ToLower(strings.ReplaceAll(name, "_", " ")) }

// exactDuration formats milliseconds in the largest unit that needs no rounding.
func exactDuration(ms int64) string {
	for _, unit := range []struct {
		ms   int64
		name string
	}{{86_400_000, "days"}, {3_600_000, "h"}, {60_000, "min"}, {1000, "s"}} {
		if ms > unit.ms && ms%unit.ms == 0 {
			return fmt.Sprint(ms/unit.ms, " ", unit.name)
		}
	}
	return fmt.Sprint(ms, " ms")
}
