// Package jsonscan walks JSON without building values, so that its memory does not grow with the input.
//
// The caller checks the input with json.Valid and trims the white space around it. Each level that
// the caller descends reads the text of that level once more.
package jsonscan

import (
	"bytes"
	"encoding/json"
	"iter"
)

// Length returns the length of the value with which the text begins.
func Length[T string | []byte](text T) int {
	depth := 0
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '"':
			for i++; i < len(text) && text[i] != '"'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
		case '{', '[':
			depth++
		case '}', ']':
			if depth == 0 {
				return i
			}
			depth--
		case ',', ':', ' ', '\t', '\r', '\n':
			if depth == 0 {
				return i
			}
		}
	}
	return len(text)
}

// Elements yields the elements of an array, and nothing for other values.
func Elements(value []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		rest, more := bytes.CutPrefix(value, []byte("["))
		for more {
			var element []byte
			element, rest = next(rest)
			more = len(element) > 0 && yield(element)
		}
	}
}

// Members yields the unquoted names and the values of an object, and nothing for other values.
func Members(value []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(name, member []byte) bool) {
		rest, more := bytes.CutPrefix(value, []byte("{"))
		for more {
			var name, member []byte
			name, rest = next(rest)
			member, rest = next(rest)
			more = len(member) > 0 && yield(Unquote(name), member)
		}
	}
}

// Member returns the last member of an object that has the name, or nil.
func Member(value []byte, name string) (found []byte) {
	for candidate, member := range Members(value) {
		if string(candidate) == name {
			found = member
		}
	}
	return found
}

// next returns an empty value at the end of an array or object.
func next(text []byte) (value, rest []byte) {
	for len(text) > 0 && (text[0] <= ' ' || text[0] == ',' || text[0] == ':') {
		text = text[1:]
	}
	end := Length(text)
	return text[:end], text[end:]
}

// Unquote returns the content of a string, and any other value unchanged. The result may share the value's memory.
func Unquote(value []byte) []byte {
	if len(value) < 2 || value[0] != '"' {
		return value
	}
	if bytes.IndexByte(value, '\\') < 0 {
		return value[1 : len(value)-1]
	}
	var text string
	_ = json.Unmarshal(value, &text) // the caller has validated it
	return []byte(text)
}

// Compact returns a copy without white space. json.Compact would need a second copy of a string as its input.
func Compact(text string) []byte {
	out := make([]byte, 0, len(text))
	for size := 0; len(text) > 0; text = text[size:] {
		size = 1
		if text[0] == '"' {
			size = Length(text)
		}
		if text[0] > ' ' {
			out = append(out, text[:size]...)
		}
	}
	return out
}
