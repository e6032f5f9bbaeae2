package console

import (
	"encoding/hex"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	g "maragu.dev/gomponents"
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

// maxValueBytes limits what a page shows of one key, value or header.
const maxValueBytes = 4096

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

// content shows a key or a value, as text if it is UTF-8. The node does not refer to b.
func content(b []byte) g.Node {
	switch {
	case b == nil:
		return muted("null")
	case len(b) == 0:
		return muted("empty")
	}
	shown := el("span.content", head(string(b[:min(len(b), maxValueBytes+1)]), maxValueBytes))
	if !utf8.Valid(b) {
		shown = group(pill(neutral, "hex"), " ", el("span.content", hex.EncodeToString(b[:min(len(b), maxValueBytes)])))
	}
	return group(shown, g.If(len(b) > maxValueBytes, group(" ", pill(warn, "shortened from ", number(len(b)), " bytes"))))
}
