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
			if _, err := f.Seek(-maxPartBytes, io.SeekEnd); err != nil {
				return err
			}
		}
		_, err = io.Copy(textOnly{w}, io.MultiReader(bytes.NewReader(start), f))
		return err
	}}
}

// textOnly fails at the first zero byte, because a segment can follow text, as from cat *.log.
type textOnly struct{ w io.Writer }

func (t textOnly) Write(p []byte) (int, error) {
	text, _, binary := bytes.Cut(p, []byte{0})
	n, err := t.w.Write(text)
	if err == nil && binary {
		err = errors.New("the log is included only up to its first zero byte, because binary data may hold records; pass any later text as another --log")
	}
	return n, err
}
