package inspect

import (
	"errors"
	"io/fs"
	"os"
	"testing"
)

func TestSave(t *testing.T) {
	// Offset 161 comes from the log, and the end from a checkpoint.
	for _, at := range []At{offset(161), {}} {
		want, err := ReadSnapshot(Files(kafkaDir), at)
		if err != nil {
			t.Fatal(err)
		}
		dir := t.TempDir()
		path, _, err := want.Save(dir)
		if err != nil {
			t.Fatal(err)
		}
		got, err := ReadSnapshot(Files(path), At{})
		if err != nil {
			t.Fatal(err)
		}
		if got.Image.Digest() != want.Image.Digest() || got.Image.Offset() != want.Image.Offset() || got.Quorum.Version != 1 || got.Quorum.Voters == nil {
			t.Errorf("read back offset %d with the quorum %+v, and the differences %v", got.Image.Offset(), got.Quorum, Diff(want.Image, got.Image))
		}
		if _, _, err := want.Save(dir); !errors.Is(err, fs.ErrExist) {
			t.Errorf("saving again: %v", err)
		}
		entries, _ := os.ReadDir(dir)
		if info, err := os.Stat(path); err != nil || info.Mode() != 0o600 || len(entries) != 1 {
			t.Errorf("the directory holds %v; the file is %v, %v", entries, info, err)
		}
		if _, _, err := want.Save(copyOf(t, "")); err == nil {
			t.Error("saved into the directory of a log")
		}
	}
}
