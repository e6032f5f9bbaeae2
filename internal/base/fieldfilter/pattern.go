package fieldfilter

import (
	"bytes"
	"io"
	"regexp"
	"regexp/syntax"
	"unicode/utf8"
)

// The work of a match is at most the instructions of its pattern times the bytes of its text. One unit
// takes up to about 20 ns.
const (
	// checkWork is the work between two calls of Matcher.ShouldStop.
	checkWork = 1 << 20
	// maxDirectWork limits a match that runs on a slice, which is faster but cannot be interrupted.
	maxDirectWork = 1 << 24
)

// Pattern is a regular expression whose cost is known.
type Pattern struct {
	regexp       *regexp.Regexp
	instructions int
}

// CompilePattern compiles a regular expression in the syntax of package regexp.
func CompilePattern(text string) (*Pattern, error) {
	tree, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		return nil, err
	}
	program, err := syntax.Compile(tree.Simplify())
	if err != nil {
		return nil, err
	}
	compiled, err := regexp.Compile(text)
	if err != nil {
		return nil, err
	}
	return &Pattern{compiled, len(program.Inst)}, nil
}

// Matcher runs regular expressions, and can be interrupted within a match. It adds up
// the work of all matches, because a record may have many short fields. The zero value never stops.
type Matcher struct {
	// ShouldStop, if set, is called at intervals during expensive matching.
	ShouldStop func() bool

	work    int64 // since the last call of ShouldStop
	stopped bool
}

// Stopped reports whether a match was interrupted. That match and all later ones have returned false.
func (m *Matcher) Stopped() bool { return m.stopped }

// Match reports whether the text contains a match of the pattern.
func (m *Matcher) Match(p *Pattern, text []byte) bool {
	work := int64(p.instructions) * int64(len(text)+1)
	if work <= maxDirectWork || m.ShouldStop == nil {
		return m.spend(work) && p.regexp.Match(text)
	}
	// Package regexp does not search a reader for the prefix.
	if prefix, _ := p.regexp.LiteralPrefix(); !bytes.Contains(text, []byte(prefix)) {
		return false
	}
	// An interruption looks like the end of the text, which $ would match.
	return p.regexp.MatchReader(&meteredReader{m, text, int64(p.instructions)}) && !m.stopped
}

// spend counts work that is about to be done, and reports whether to do it.
func (m *Matcher) spend(work int64) bool {
	m.work += work
	if m.work >= checkWork && m.ShouldStop != nil && !m.stopped {
		m.work, m.stopped = 0, m.ShouldStop()
	}
	return !m.stopped
}

// meteredReader ends early when its matcher stops.
type meteredReader struct {
	matcher     *Matcher
	rest        []byte
	workPerRune int64
}

func (r *meteredReader) ReadRune() (c rune, size int, _ error) {
	if len(r.rest) == 0 || !r.matcher.spend(r.workPerRune) {
		return 0, 0, io.EOF
	}
	c, size = utf8.DecodeRune(r.rest)
	r.rest = r.rest[size:]
	return c, size, nil
}
