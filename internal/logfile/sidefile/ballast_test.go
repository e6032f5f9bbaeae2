package sidefile

import (
	"io/fs"
	"os"
	"syscall"
	"testing"
)

func TestBallastIsGivenUpOnlyForSpace(t *testing.T) {
	full := &fs.PathError{Op: "write", Err: syscall.ENOSPC}
	for name, c := range map[string]struct {
		err             error
		failures, calls int
		left            int64
	}{
		"space is found":     {full, 2, 3, ballastStep},
		"ballast is used up": {full, 9, 4, 0},
		"failed sync":        {&fs.PathError{Op: "sync", Err: syscall.ENOSPC}, 1, 1, 3 * ballastStep},
		"failed fdatasync":   {syscall.ENOSPC, 1, 1, 3 * ballastStep},
		"I/O error":          {&fs.PathError{Op: "write", Err: syscall.EIO}, 1, 1, 3 * ballastStep},
	} {
		dir, calls := t.TempDir(), 0
		if err := os.WriteFile(Ballast.Path(dir), make([]byte, 3*ballastStep), 0o644); err != nil {
			t.Fatal(err)
		}
		err := WithBallast(dir, func() error {
			if calls++; calls <= c.failures {
				return c.err
			}
			return nil
		})
		info, _ := os.Stat(Ballast.Path(dir))
		if calls != c.calls || (err == nil) != (calls > c.failures) || info.Size() != c.left {
			t.Errorf("%s: %d calls, %d bytes left, %v", name, calls, info.Size(), err)
		}
	}
}
