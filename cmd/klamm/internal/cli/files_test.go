package cli

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"testing"
)

func checkOnlyFile(t *testing.T, name, want string) {
	t.Helper()
	entries, _ := os.ReadDir(".")
	if got, err := os.ReadFile(name); err != nil || string(got) != want || len(entries) != 1 {
		t.Errorf("%s has %q, want %q; the directory has %v; error: %v", name, got, want, entries, err)
	}
}

func TestNewFileAppearsOnlyWhenComplete(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, failure := range []error{io.ErrUnexpectedEOF, nil} {
		err := WriteNewFile("out", func(w io.Writer) error {
			if PathExists("out") {
				t.Error("the incomplete file has its name")
			}
			_, err := io.WriteString(w, "whole")
			return errors.Join(err, failure)
		})
		if !errors.Is(err, failure) {
			t.Errorf("got %v, want %v", err, failure)
		}
	}
	checkOnlyFile(t, "out", "whole")
}

func TestNewFileReplacesNone(t *testing.T) {
	t.Chdir(t.TempDir())
	// The other file appears during the first call. The second call must fail before it writes.
	for _, other := range []string{"first", "second"} {
		err := WriteNewFile("out", func(io.Writer) error { return os.WriteFile("out", []byte(other), 0o600) })
		if !errors.Is(err, fs.ErrExist) {
			t.Errorf("got %v", err)
		}
		checkOnlyFile(t, "out", "first")
	}
}

func TestNewFileNeedsNoHardLinks(t *testing.T) {
	t.Chdir(t.TempDir())
	noLinks := func(_, _ string) error { return errors.ErrUnsupported }
	if err := errors.Join(os.WriteFile("in", []byte("whole"), 0o600), renameToNew("in", "out", noLinks)); err != nil {
		t.Fatal(err)
	}
	checkOnlyFile(t, "out", "whole")
}
