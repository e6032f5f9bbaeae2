package jaas

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// token is a word, a quoted string, a punctuation character or the end of the input.
type token struct {
	kind   rune // text, end or the punctuation character
	text   string
	offset int
}

const (
	text rune = -1
	end  rune = -2
)

type scanner struct {
	input  string
	offset int
}

func (s *scanner) errorAt(offset int, problem string) error {
	before := s.input[:offset]
	column := utf8.RuneCountInString(before[strings.LastIndexByte(before, '\n')+1:]) + 1
	return fmt.Errorf("line %d, column %d: %s", strings.Count(before, "\n")+1, column, problem)
}

func isWordByte(c byte) bool {
	return ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z') || ('0' <= c && c <= '9') ||
		c >= utf8.RuneSelf || strings.IndexByte("._-$*", c) >= 0
}

func (s *scanner) next() (token, error) {
	if err := s.skipBlanks(); err != nil {
		return token{}, err
	}
	start := s.offset
	if start == len(s.input) {
		return token{kind: end, offset: start}, nil
	}
	c := s.input[start]
	s.offset++
	switch {
	case c == '"' || c == '\'':
		value, err := s.quoted(c)
		return token{text, value, start}, err
	case isWordByte(c):
		for s.offset < len(s.input) && isWordByte(s.input[s.offset]) {
			s.offset++
		}
		return token{text, s.input[start:s.offset], start}, nil
	}
	return token{kind: rune(c), offset: start}, nil
}

// skipBlanks skips white space and comments. As in Java, one slash starts a line comment.
func (s *scanner) skipBlanks() error {
	for s.offset < len(s.input) {
		switch rest := s.input[s.offset:]; {
		case rest[0] <= ' ':
			s.offset++
		case strings.HasPrefix(rest, "/*"):
			length := strings.Index(rest[2:], "*/")
			if length < 0 {
				return s.errorAt(s.offset, "the comment is not closed")
			}
			s.offset += length + 4
		case rest[0] == '/':
			length := strings.IndexAny(rest, "\r\n")
			if length < 0 {
				length = len(rest)
			}
			s.offset += length
		default:
			return nil
		}
	}
	return nil
}

// quoted reads the rest of a string whose opening quote has been consumed.
func (s *scanner) quoted(quote byte) (string, error) {
	start := s.offset - 1
	var value strings.Builder
	for s.offset < len(s.input) && s.input[s.offset] != '\n' && s.input[s.offset] != '\r' {
		c := s.input[s.offset]
		s.offset++
		switch {
		case c == quote:
			return value.String(), nil
		case c == '\\' && s.offset < len(s.input):
			s.escape(&value)
		default:
			value.WriteByte(c)
		}
	}
	return "", s.errorAt(start, "the quote is not closed on its line")
}

// escape reads what follows a backslash: a control letter, an octal number up to 377, or a
// character that stands for itself.
func (s *scanner) escape(value *strings.Builder) {
	start, code := s.offset, 0
	for s.offset < min(start+3, len(s.input)) && code < 0o40 && '0' <= s.input[s.offset] && s.input[s.offset] <= '7' {
		code = code*8 + int(s.input[s.offset]-'0')
		s.offset++
	}
	if s.offset > start {
		value.WriteRune(rune(code))
		return
	}
	c := s.input[s.offset]
	s.offset++
	if i := strings.IndexByte("abfnrtv", c); i >= 0 {
		c = "\a\b\f\n\r\t\v"[i]
	}
	value.WriteByte(c)
}
