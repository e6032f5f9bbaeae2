package vfs

import (
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"testing"
)

// eachFS runs a test in an empty directory of each implementation.
func eachFS(t *testing.T, test func(t *testing.T, fsys FS, dir string)) {
	t.Run("Mem", func(t *testing.T) { test(t, NewMem(), "/") })
	t.Run("OS", func(t *testing.T) { test(t, osFS{}, t.TempDir()) })
	t.Run("Volatile", func(t *testing.T) { test(t, NewVolatile(), t.TempDir()) })
}

func wantError(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s returned %v, want %v", what, got, want)
	}
}

// errorOf drops the other result of a call.
func errorOf[T any](_ T, err error) error { return err }

func TestFileCanBeOpenedAgainAndDescribed(t *testing.T) {
	eachFS(t, func(t *testing.T, fsys FS, dir string) {
		path := filepath.Join(dir, "f")
		f := create(t, fsys, path, "abcdef")
		must(t, errors.Join(f.Sync(), f.Close(), fsys.SyncDir(dir)))
		if info, err := fsys.Stat(path); err != nil || info.Size != 6 || info.IsDir || info.Modified.IsZero() {
			t.Errorf("the file is %+v: %v", info, err)
		}
		if info, err := fsys.Stat(dir); err != nil || !info.IsDir {
			t.Errorf("the directory is %+v: %v", info, err)
		}

		f, err := fsys.OpenWrite(path)
		must(t, err)
		defer f.Close()
		must(t, errors.Join(f.Truncate(4), errorOf(f.WriteAt([]byte("X"), 1))))
		if size, err := f.Size(); err != nil || size != 4 || content(t, fsys, path) != "aXcd" {
			t.Errorf("the file has %d bytes, %q: %v", size, content(t, fsys, path), err)
		}
		wantError(t, "a read across the end", errorOf(f.ReadAt(make([]byte, 2), 3)), io.EOF)
	})
}

func TestClosedAndReadOnlyFilesRefuseChanges(t *testing.T) {
	eachFS(t, func(t *testing.T, fsys FS, dir string) {
		path := filepath.Join(dir, "f")
		f := create(t, fsys, path, "text")
		must(t, f.Close())
		for what, err := range map[string]error{
			"ReadAt":   errorOf(f.ReadAt(make([]byte, 1), 0)),
			"WriteAt":  errorOf(f.WriteAt([]byte("x"), 0)),
			"Size":     errorOf(f.Size()),
			"Truncate": f.Truncate(0),
			"Close":    f.Close(),
		} {
			wantError(t, what+" of a closed file", err, fs.ErrClosed)
		}
		if f.Sync() == nil {
			t.Error("a closed file was synced")
		}
		f, err := fsys.Open(path)
		must(t, err)
		defer f.Close()
		if errorOf(f.WriteAt([]byte("x"), 0)) == nil || f.Truncate(0) == nil || content(t, fsys, path) != "text" {
			t.Error("a read-only file accepts a change")
		}
	})
}

func TestNothingWorksInAMissingDirectory(t *testing.T) {
	eachFS(t, func(t *testing.T, fsys FS, dir string) {
		missing := filepath.Join(dir, "missing")
		path := filepath.Join(missing, "f")
		for what, err := range map[string]error{
			"Create":    errorOf(fsys.Create(path)),
			"OpenWrite": errorOf(fsys.OpenWrite(path)),
			"Stat":      errorOf(fsys.Stat(path)),
			"Lock":      errorOf(fsys.Lock(path)),
			"ReadDir":   errorOf(fsys.ReadDir(missing)),
			"Mkdir":     fsys.Mkdir(path),
			"Rename":    fsys.Rename(path, path+"2"),
			"SyncDir":   fsys.SyncDir(missing),
		} {
			wantError(t, what, err, fs.ErrNotExist)
		}
	})
}

func TestNewFileHasTheTimeOfItsCreation(t *testing.T) {
	eachFS(t, func(t *testing.T, fsys FS, dir string) {
		f, err := fsys.Create(filepath.Join(dir, "f"))
		must(t, err)
		defer f.Close()
		if info, err := fsys.Stat(filepath.Join(dir, "f")); err != nil || info.Modified.IsZero() {
			t.Errorf("the file is %+v: %v", info, err)
		}
	})
}
