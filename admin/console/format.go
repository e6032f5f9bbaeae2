package console

import (
	"encoding/hex"
	"fmt"
	"html/template"
	"strings"
	"time"
	"unicode/utf8"
)

// formats are the functions of the templates.
var formats = template.FuncMap{
	"number": number, "ids": ids, "ago": ago, "elapsed": elapsed, "clip": clip, "lower": strings.ToLower,
	"millis": time.UnixMilli, "change": showChange,
	"utc":   func(t time.Time) string { return t.UTC().Format(time.DateTime) },
	"date":  func(t time.Time) string { return t.UTC().Format(time.DateOnly) },
	"clock": func(t time.Time) string { return t.UTC().Format("15:04:05.000") },
}

// number groups the digits of an integer. Negative numbers stand for unknown ones.
func number(n any) string {
	digits := fmt.Sprint(n)
	if strings.HasPrefix(digits, "-") {
		return "–"
	}
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}

// ids formats a slice of integers.
func ids(list any) string {
	if text := strings.Trim(fmt.Sprint(list), "[]"); text != "" {
		return strings.ReplaceAll(text, " ", ", ")
	}
	return "–"
}

func ago(t, now time.Time) string {
	if now.Sub(t) < time.Second {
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

// content is a key or a value as it is shown.
type content struct {
	Text            string
	Size            int
	Null, Hex, More bool
}

func contentOf(b []byte) content {
	c := content{Size: len(b), Null: b == nil, Hex: !utf8.Valid(b), More: len(b) > maxValueBytes}
	if c.Hex {
		c.Text = hex.EncodeToString(b[:min(len(b), maxValueBytes)])
	} else {
		c.Text = head(string(b[:min(len(b), maxValueBytes+1)]), maxValueBytes)
	}
	return c
}
