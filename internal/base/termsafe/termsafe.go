package termsafe

import (
	"encoding/binary"
	"fmt"
	"io"
	"sync"
	"unicode"
	"unicode/utf8"
)

// Line returns text that is safe to print as part of one line.
func Line(text string) string { return string(appendSafe(nil, []byte(text), false)) }

// appendSafe keeps line feeds and tabs if layout is set.
func appendSafe(out, text []byte, layout bool) []byte {
	for len(text) > 0 {
		c, n := utf8.DecodeRune(text)
		switch {
		case ' ' <= c && c <= '~', layout && (c == '\n' || c == '\t'):
			out = append(out, text[0])
		case c == utf8.RuneError && n == 1, unicode.In(c, unicode.Cc, unicode.Zl, unicode.Zp, unicode.Bidi_Control):
			out = fmt.Appendf(out, `\u%04x`, c)
		default:
			out = append(out, text[:n]...)
		}
		text = text[n:]
	}
	return out
}

// Writer escapes what passes through it, except line feeds and tabs. Whoever prints
// a client's text must still pass it through Line, or quote it. A Writer is safe for
// concurrent use, and makes at most one write for each call.
type Writer struct {
	out io.Writer

	mu      sync.Mutex
	partial []byte // the start of a character, held until the next write completes it
	buf     []byte
}

// NewWriter returns a Writer that writes to out.
func NewWriter(out io.Writer) *Writer { return &Writer{out: out} }

// Unwrap returns the writer behind w if w is a Writer, and otherwise w. It is for
// code that draws on a terminal on purpose.
func Unwrap(w io.Writer) io.Writer {
	if safe, ok := w.(*Writer); ok {
		return safe.out
	}
	return w
}

func (w *Writer) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	// Escaping character by character would cost more than the rest of a large dump.
	if len(w.partial) == 0 && isPlain(p) {
		return w.out.Write(p)
	}
	text := p
	if len(w.partial) > 0 {
		text = append(w.partial, p...)
	}
	end := len(text)
	for i := end - 1; i >= max(0, len(text)-utf8.UTFMax); i-- {
		if utf8.RuneStart(text[i]) {
			if !utf8.FullRune(text[i:]) {
				end = i
			}
			break
		}
	}
	w.buf = appendSafe(w.buf[:0], text[:end], true)
	w.partial = append(w.partial[:0], text[end:]...)
	if _, err := w.out.Write(w.buf); err != nil {
		return 0, err
	}
	return len(p), nil
}

// isPlain reports whether text has only printable ASCII characters and line feeds.
func isPlain(text []byte) bool {
	const ones, highBits = 0x0101010101010101, 0x8080808080808080
	for len(text) > 0 {
		// A high bit is set if one of eight bytes is below a space or above a tilde.
		if len(text) >= 8 {
			if word := binary.LittleEndian.Uint64(text); (word|(word-' '*ones)|(word+ones))&highBits == 0 {
				text = text[8:]
				continue
			}
		}
		n := min(len(text), 8)
		for _, c := range text[:n] {
			if c != '\n' && (c < ' ' || c > '~') {
				return false
			}
		}
		text = text[n:]
	}
	return true
}
