package console

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	g "maragu.dev/gomponents"
)

// The limits of what a page shows of one key, value or header.
const (
	maxValueBytes    = 4096     // in a list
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
	if n == asText || n == asHex || n == asInteger && slices.Contains([]int{1, 2, 4, 8}, len(b)) {
		return n
	}
	binary := func(r rune) bool { return unicode.IsControl(r) && r != '\t' && r != '\n' && r != '\r' }
	return choose(!utf8.Valid(b) || bytes.ContainsFunc(b, binary), asHex, asText)
}

// content shows a key or a value in a list. The node does not refer to b.
func content(b []byte, n notation) g.Node {
	if len(b) == 0 {
		return muted(choose(b == nil, "null", "empty"))
	}
	switch n.resolve(b) {
	case asInteger:
		value := int64(int8(b[0]))
		for _, next := range b[1:] {
			value = value<<8 | int64(next)
		}
		return group(pill(neutral, "int", 8*len(b)), " ", el("span.content", value))
	case asHex:
		return group(shortened(b, maxValueBytes), pill(neutral, "hex"), " ", el("span.content", hex.EncodeToString(b[:min(len(b), maxValueBytes)])))
	default:
		return group(shortened(b, maxValueBytes), el("span.content", textOf(b, maxValueBytes)))
	}
}

// fullContent shows a key or a value on the page of its record.
func fullContent(b []byte, n notation) g.Node {
	switch resolved := n.resolve(b); {
	case len(b) == 0 || resolved == asInteger:
		return content(b, n)
	case resolved == asHex:
		return group(shortened(b, maxDumpBytes), el("div.content", hex.Dump(b[:min(len(b), maxDumpBytes)])))
	case n == asAuto && len(b) <= maxRecordBytes:
		return el("div.content", indented(b))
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

// indented formats JSON, keeping its numbers and the order of its fields. Other text is unchanged.
func indented(b []byte) string {
	var out bytes.Buffer
	if maxIndentedSize(b) > maxIndentedBytes || json.Indent(&out, b, "", "  ") != nil {
		return string(b)
	}
	return out.String()
}

// maxIndentedSize is an upper bound of the size of indented JSON, which can be quadratic in len(b).
func maxIndentedSize(b []byte) int64 {
	total, depth, quoted := int64(len(b)), int64(0), false
	for i := 0; i < len(b); i++ {
		switch c := b[i]; {
		case c == '"':
			quoted = !quoted
		case c == '\\':
			i++
		case quoted:
		case c == '{' || c == '[':
			depth++
			total += 4 * depth // for the line after this bracket, and that of the closing one
		case c == '}' || c == ']':
			depth = max(0, depth-1)
		case c == ',':
			total += 1 + 2*depth
		case c == ':':
			total++
		}
	}
	return total
}
