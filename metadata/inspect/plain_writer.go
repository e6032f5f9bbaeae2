package inspect

import (
	"encoding/binary"
	"io"
	"unicode/utf8"

	"github.com/klamm/klamm/internal/base/termsafe"
)

// plainWriter bypasses a termsafe.Writer for writes in which that would change nothing. Escaping
// character by character costs more than the rest of a large dump.
type plainWriter struct {
	safe, direct io.Writer
	// holding is set if safe may still hold the start of a character.
	holding bool
}

func newPlainWriter(w io.Writer) io.Writer {
	if _, ok := w.(*termsafe.Writer); !ok {
		return w
	}
	return &plainWriter{safe: w, direct: termsafe.Unwrap(w)}
}

func (w *plainWriter) Write(p []byte) (int, error) {
	if len(p) == 0 || !w.holding && isPlain(p) {
		return w.direct.Write(p)
	}
	w.holding = p[len(p)-1] >= utf8.RuneSelf
	return w.safe.Write(p)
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
