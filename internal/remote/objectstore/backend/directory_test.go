package backend

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/storetest"
)

func mustOpen(t *testing.T, c Config) objectstore.Store {
	t.Helper()
	s, err := Open(c)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestDirectoryConformance(t *testing.T) {
	storetest.Run(t, func(t *testing.T) objectstore.Store { return mustOpen(t, Config{URL: "file://" + t.TempDir()}) })
}

func TestDirectoryNeedsItsRoot(t *testing.T) {
	root := filepath.Join(t.TempDir(), "root")
	s := mustOpen(t, Config{URL: "file://" + root})
	storetest.WantUnusable(t, s, keyURL)
	storetest.WantError(t, os.WriteFile(root, nil, 0o600), nil)
	storetest.WantUnusable(t, s, keyURL)
}

func TestDirectoryLeavesOnlyActiveUploads(t *testing.T) {
	d, old := &directory{root: t.TempDir()}, time.Now().Add(-2*abandonedAfter)
	for _, err := range []error{
		os.WriteFile(d.path(uploadPrefix+"active"), nil, 0o600),
		os.WriteFile(d.path(uploadPrefix+"crashed"), nil, 0o600),
		os.Chtimes(d.path(uploadPrefix+"crashed"), old, old),
		os.MkdirAll(d.path("x/y"), 0o700),
		os.Chtimes(d.path("x/y"), old, old),
		d.Put(t.Context(), "a/b/c", objectstore.Bytes(nil)),
		d.Delete(t.Context(), "a/b/c"),
	} {
		storetest.WantError(t, err, nil)
	}
	storetest.WantError(t, d.Put(t.Context(), "d/e", objectstore.Body{CRC32C: 1}), objectstore.ErrChecksum)
	storetest.WantKeys(t, d, objectstore.Query{Folders: true}, "")
	if left, err := os.ReadDir(d.root); len(left) != 1 || left[0].Name() != uploadPrefix+"active" {
		t.Errorf("the root holds %v, %v", left, err)
	}
}

func TestDirectoryGivesOtherUsersNoAccess(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0))
	d := &directory{root: t.TempDir()}
	storetest.WantError(t, d.Put(t.Context(), "a/b/c", objectstore.Bytes(nil)), nil)
	for key, want := range map[string]os.FileMode{"a": 0o770, "a/b": 0o770, "a/b/c": 0o660} {
		info, err := os.Stat(d.path(key))
		if err != nil {
			t.Fatal(err)
		}
		if got := info.Mode().Perm(); got != want {
			t.Errorf("%s has the mode %v, want %v", key, got, want)
		}
	}
}
