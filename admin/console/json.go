package console

import (
	"bytes"
	"encoding/json"
	"strings"

	g "maragu.dev/gomponents"
)

// maxColouredBytes limits the JSON that gets colours, whose markup can be ten times as large.
const maxColouredBytes = 128 << 10

// isJSON accepts only objects and arrays, since other JSON reads like any text.
func isJSON(b []byte) bool {
	b = bytes.TrimSpace(b)
	return len(b) > 0 && len(b) <= maxRecordBytes && (b[0] == '{' || b[0] == '[') && json.Valid(b)
}

// coloured marks the names, strings and other values of JSON, which may be cut off anywhere.
func coloured(text string) (nodes g.Group) {
	const layout = "{}[],: \t\r\n"
	if len(text) > maxColouredBytes {
		return group(text)
	}
	for text != "" {
		rest := strings.TrimLeft(text, layout)
		nodes, text = append(nodes, group(text[:len(text)-len(rest)])), rest
		if text == "" {
			break
		}
		class, end := "literal", strings.IndexAny(text, layout)
		if text[0] == '"' {
			end = quotedLength(text)
			class = choose(strings.HasPrefix(strings.TrimLeft(text[end:], " "), ":"), "field", "string")
		} else if end < 0 {
			end = len(text)
		}
		nodes, text = append(nodes, el("i."+class, text[:end])), text[end:]
	}
	return nodes
}

// quotedLength returns the length of the string at the start of text, with its quotes.
func quotedLength(text string) int {
	for i := 1; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '"':
			return i + 1
		}
	}
	return len(text)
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
