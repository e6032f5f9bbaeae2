package ballast

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestRetry(t *testing.T) {
	full := &fs.PathError{Op: "write", Err: syscall.ENOSPC}
	for name, c := range map[string]struct {
		err             error
		failures, calls int
		left            int64
	}{
		"space is found":     {full, 2, 3, step},
		"ballast is used up": {full, 9, 4, 0},
		"failed sync":        {&fs.PathError{Op: "sync", Err: syscall.ENOSPC}, 1, 1, 3 * step},
		"failed fdatasync":   {syscall.ENOSPC, 1, 1, 3 * step},
		"I/O error":          {&fs.PathError{Op: "write", Err: syscall.EIO}, 1, 1, 3 * step},
	} {
		dir, calls := t.TempDir(), 0
		if err := os.WriteFile(filepath.Join(dir, FileName), make([]byte, 3*step), 0o644); err != nil {
			t.Fatal(err)
		}
		err := Retry(dir, func() error {
			if calls++; calls <= c.failures {
				return c.err
			}
			return nil
		})
		info, _ := os.Stat(filepath.Join(dir, FileName))
		if calls != c.calls || (err == nil) != (calls > c.failures) || info.Size() != c.left {
			t.Errorf("%s: %d calls, %d bytes left, %v", name, calls, info.Size(), err)
		}
	}
}
