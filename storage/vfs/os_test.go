package vfs

import (
	"errors"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestMetadataLogIsClosedToOtherUsersOnceItIsWritten(t *testing.T) {
	root := t.TempDir()
	for name, isPrivate := range map[string]bool{
		privateDir + "/0.log":                 true,
		privateDir + "/" + publicPrefix + "x": false,
		"t-0/0.log":                           false,
	} {
		path := filepath.Join(root, name)
		must(t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, nil, 0o600), os.Chmod(path, 0o644)))
		f, err := osFS{}.OpenWrite(path)
		must(t, err)
		must(t, f.Close())
		info, err := os.Stat(path)
		must(t, err)
		if want := map[bool]fs.FileMode{true: 0o640, false: 0o644}[isPrivate]; info.Mode() != want {
			t.Errorf("%s has the mode %v, want %v", name, info.Mode(), want)
		}
	}
}

func TestLinkToADirectoryIsListedAsADirectory(t *testing.T) {
	dir := t.TempDir()
	must(t, errors.Join(os.Symlink(t.TempDir(), filepath.Join(dir, "moved")), os.Symlink("none", filepath.Join(dir, "dangling"))))
	if entries, err := (osFS{}).ReadDir(dir); !slices.Equal(entries, []Entry{{Name: "dangling"}, {Name: "moved", IsDir: true}}) {
		t.Errorf("the directory has %v: %v", entries, err)
	}
}

func TestOnlyTheOperatingSystemHasLinksAndDevices(t *testing.T) {
	dir := t.TempDir()
	from, to := filepath.Join(dir, "from"), filepath.Join(dir, "to")
	must(t, create(t, osFS{}, from, "text").Close())
	must(t, Link(osFS{}, from, to))
	if got := content(t, osFS{}, to); got != "text" {
		t.Errorf("the link has %q", got)
	}
	wantError(t, "a link in memory", Link(NewMem(), from, to), errors.ErrUnsupported)
	if Device(osFS{}, dir) == 0 || Device(NewMem(), dir) != 0 || Device(osFS{}, dir+"/missing") != 0 {
		t.Error("only an existing path of the operating system has a device")
	}
}

func TestSpaceIsUnknownWithoutAVolume(t *testing.T) {
	dir := t.TempDir()
	if total, usable, err := Space(osFS{}, dir); err != nil || total <= 0 || usable > total {
		t.Errorf("%d of %d bytes are usable: %v", usable, total, err)
	}
	_, _, err := Space(osFS{}, dir+"/missing")
	wantError(t, "the space of a missing path", err, fs.ErrNotExist)
	if total, usable, err := Space(struct{ FS }{osFS{}}, dir); total != -1 || usable != -1 || err != nil {
		t.Errorf("a wrapper reports %d of %d bytes: %v", usable, total, err)
	}
	if got := blocks(math.MaxUint64/2, 4096); got != math.MaxInt64 {
		t.Errorf("a size that overflows is %d", got)
	}
}
