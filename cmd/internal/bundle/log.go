package bundle

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// sniffBytes is how much of a file's start decides whether it is text.
const sniffBytes = 512

// Log returns the end of a node's log output, from a file or a pipe. The number keeps files of the
// same name apart.
func Log(number int, path string) Part {
	return Part{name: fmt.Sprintf("logs/%d-%s.txt", number, filepath.Base(path)), collect: func(_ context.Context, w io.Writer) error {
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		start, err := io.ReadAll(io.LimitReader(f, sniffBytes))
		if err != nil {
			return err
		}
		// Segments are also named *.log. The header of a batch always has a zero byte.
		if bytes.IndexByte(start, 0) >= 0 {
			return fmt.Errorf("%s is not text, and may hold records; --log takes what a node prints, uncompressed", path)
		}
		if info, err := f.Stat(); err == nil && info.Size() > sniffBytes+maxPartBytes {
			// The start is still written, so that the file counts as cut.
			if err := seekLastText(f); err != nil {
				return err
			}
		}
		_, err = io.Copy(textOnly{w}, io.MultiReader(bytes.NewReader(start), f))
		return err
	}}
}

// seekLastText advances f to the last maxPartBytes before its first zero byte, or its end. It reads
// what it skips, because the middle of a record can look like a log.
func seekLastText(f *os.File) error {
	length, err := io.Copy(textOnly{io.Discard}, f)
	if err != nil && !errors.Is(err, errZeroByte) {
		return err
	}
	_, err = f.Seek(sniffBytes+max(0, length-maxPartBytes), io.SeekStart)
	return err
}

var errZeroByte = errors.New("the log is included only up to its first zero byte, because binary data may hold records; pass any later text as another --log")

// textOnly fails at the first zero byte, because a segment can follow text, as from cat *.log.
type textOnly struct{ w io.Writer }

func (t textOnly) Write(p []byte) (int, error) {
	text, _, binary := bytes.Cut(p, []byte{0})
	n, err := t.w.Write(text)
	if err == nil && binary {
		err = errZeroByte
	}
	return n, err
}
