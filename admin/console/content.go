package console

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	g "maragu.dev/gomponents"
)

// The limits of what a page shows of one key, value or header.
const (
	maxPreviewBytes  = 240      // in a folded row
	maxValueBytes    = 4096     // in a list
	maxUnfoldedBytes = 16 << 10 // there, as formatted JSON
	maxRecordBytes   = 1 << 20  // on the record's own page
	maxDumpBytes     = 64 << 10 // there, in hexadecimal
	maxIndentedBytes = 4 << 20  // JSON that would grow beyond this stays as it is
)

// notation is how the bytes of a key or value are shown.
type notation string

const (
	asAuto    notation = "auto" // decoded if possible, and otherwise as text or hexadecimal
	asText    notation = "text"
	asHex     notation = "hex"
	asInteger notation = "integer" // big-endian and signed, as Kafka's serializers write it
)

func allNotations() []notation { return []notation{asAuto, asText, asHex, asInteger} }

// notation returns the choice for a part, which is "key" or "value".
func (q query) notation(part string) notation { return cmp.Or(notation(q.Get(part)), asAuto) }

func (q query) checkNotations() error {
	for _, part := range []string{"key", "value"} {
		if !slices.Contains(allNotations(), q.notation(part)) {
			return badRequestf("A %s cannot be shown as %q. Choose auto, text, hex or integer.", part, q.Get(part))
		}
	}
	return nil
}

func (q query) notationFields() g.Node {
	field := func(label, part string) g.Node {
		return el("label", label, el("select", attrs("name", part), g.Map(allNotations(), func(n notation) g.Node {
			return el("option", g.If(n == q.notation(part), g.Attr("selected")), n)
		})))
	}
	return group(field("Key as", "key"), field("Value as", "value"))
}

// resolve replaces asAuto, and a notation that does not fit the bytes.
func (n notation) resolve(b []byte) notation {
	if n == asText || n == asHex || (n == asInteger && slices.Contains([]int{1, 2, 4, 8}, len(b))) {
		return n
	}
	binary := func(r rune) bool { return unicode.IsControl(r) && r != '\t' && r != '\n' && r != '\r' }
	return choose(!utf8.Valid(b) || bytes.ContainsFunc(b, binary), asHex, asText)
}

// content shows a key or a value in a list. The node does not refer to b.
func content(b []byte, n notation) g.Node {
	return group(shortened(b, maxValueBytes), contentUpTo(b, n, maxValueBytes))
}

// preview shows the start of a key or a value on one line.
func preview(b []byte, n notation) g.Node {
	return group(contentUpTo(b, n, maxPreviewBytes), g.If(len(b) > maxPreviewBytes, muted("…")))
}

func contentUpTo(b []byte, n notation, limit int) g.Node {
	if len(b) == 0 {
		return muted(choose(b == nil, "null", "empty"))
	}
	switch resolved := n.resolve(b); {
	case resolved == asInteger:
		value := int64(int8(b[0]))
		for _, next := range b[1:] {
			value = value<<8 | int64(next)
		}
		return group(pill(neutral, "int", 8*len(b)), " ", el("span.content", value))
	case resolved == asHex:
		return group(pill(neutral, "hex"), " ", el("span.content", hex.EncodeToString(b[:min(len(b), limit)])))
	case n == asAuto && isJSON(b):
		return el("span.content", coloured(textOf(b, limit)))
	}
	return el("span.content", textOf(b, limit))
}

// unfolded is content with JSON formatted.
func unfolded(b []byte, n notation) g.Node {
	if n != asAuto || n.resolve(b) != asText || !isJSON(b) {
		return content(b, n)
	}
	text := indented(b)
	return group(g.If(len(text) > maxUnfoldedBytes, shortened(b, 0)), el("div.content", coloured(strings.Clone(head(text, maxUnfoldedBytes)))))
}

// fullContent shows a key or a value on the page of its record.
func fullContent(b []byte, n notation) g.Node {
	switch resolved := n.resolve(b); {
	case len(b) == 0 || resolved == asInteger:
		return content(b, n)
	case resolved == asHex:
		return group(shortened(b, maxDumpBytes), el("div.content.dump", hex.Dump(b[:min(len(b), maxDumpBytes)])))
	case n == asAuto && isJSON(b):
		return el("div.content", coloured(indented(b)))
	}
	return group(shortened(b, maxRecordBytes), el("div.content", textOf(b, maxRecordBytes)))
}

func shortened(b []byte, limit int) g.Node {
	return g.If(len(b) > limit, el("div", pill(warn, "shortened from ", number(len(b)), " bytes")))
}

// textOf returns the characters within the limit, with escapes for bytes that are not UTF-8.
func textOf(b []byte, limit int) string {
	var text strings.Builder
	for len(b) > 0 {
		r, width := utf8.DecodeRune(b)
		if limit -= width; limit < 0 {
			break
		}
		if r == utf8.RuneError && width == 1 {
			fmt.Fprintf(&text, `\x%02x`, b[0])
		} else {
			text.WriteRune(r)
		}
		b = b[width:]
	}
	return text.String()
}
