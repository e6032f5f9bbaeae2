package backend

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/klamm/klamm/config"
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
	storetest.WantUnusable(t, s, config.RemoteURLKey)
	storetest.WantError(t, os.WriteFile(root, nil, 0o600), nil)
	storetest.WantUnusable(t, s, config.RemoteURLKey)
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

func TestDirectoryFollowsLinks(t *testing.T) {
	// If the machine has a second file system, no rename from the root reaches the link's target.
	elsewhere, err := os.MkdirTemp("/dev/shm", "klamm-test")
	if err != nil {
		elsewhere = t.TempDir()
	}
	defer os.RemoveAll(elsewhere)
	d := &directory{root: t.TempDir()}
	storetest.Put(t, d, "a/point", "1")
	for link, target := range map[string]string{"a/data": elsewhere, "a/cycle": d.root, "latest": "a", "stale": "nowhere"} {
		storetest.WantError(t, os.Symlink(target, d.path(link)), nil)
	}
	storetest.WantError(t, syscall.Mkfifo(d.path("pipe"), 0o600), nil)
	storetest.Put(t, d, "a/data/b/c", "2")
	storetest.WantKeys(t, d, objectstore.Query{Folders: true}, "a/,latest/")
	storetest.WantKeys(t, d, objectstore.Query{Prefix: "a/"}, "a/data/b/c,a/point")
	storetest.WantError(t, d.Delete(t.Context(), "a/data/b/c"), nil)
	storetest.WantKeys(t, d, objectstore.Query{Prefix: "a/"}, "a/point")
	storetest.WantError(t, os.Remove(elsewhere), nil)
	for op, err := range storetest.TryAll(t.Context(), d, "a/data/b/c") {
		if !strings.Contains(fmt.Sprint(err), "restore its target") || errors.Is(err, objectstore.ErrNotFound) {
			t.Errorf("through a link without a target, %s returns %v", op, err)
		}
	}
}
