package overlay

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/klamm/klamm/storage/vfs"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newView returns a view of a directory with the file /d/a. New files named /d/large keep only their size.
func newView(t *testing.T, content []byte) (*vfs.Mem, *FS) {
	lower := vfs.NewMem()
	check(t, lower.Mkdir("/d"))
	f, err := lower.Create("/d/a")
	check(t, err)
	_, err = f.WriteAt(content, 0)
	check(t, errors.Join(err, f.Close()))
	view, err := New(lower, "/d", func(path string) bool { return path == "/d/large" })
	check(t, err)
	return lower, view
}

func TestFileReadsLikeACopyAndLeavesTheOriginalAlone(t *testing.T) {
	for seed := range uint64(100) {
		rng := rand.New(rand.NewPCG(seed, 0))
		want := []byte("0123456789abcdef")
		lower, view := newView(t, want)
		changes := lower.Ops()
		f, err := view.OpenWrite("/d/a")
		check(t, err)
		resize := func(size int) { want = append(want, make([]byte, max(size-len(want), 0))...)[:size] }
		for step := range 10 {
			if at := rng.IntN(24); rng.IntN(3) == 0 {
				check(t, f.Truncate(int64(at)))
				resize(at)
			} else {
				data := bytes.Repeat([]byte{'A' + byte(step)}, 1+rng.IntN(5))
				_, err := f.WriteAt(data, int64(at))
				check(t, err)
				resize(max(len(want), at+len(data)))
				copy(want[at:], data)
			}
			at, got := rng.IntN(len(want)+1), bytes.Repeat([]byte{'?'}, 1+rng.IntN(24))
			n, err := f.ReadAt(got, int64(at))
			if !bytes.Equal(got[:n], want[at:min(at+len(got), len(want))]) || (err == io.EOF) != (n < len(got)) {
				t.Fatalf("seed %d, step %d: read %q at %d of %q: %v", seed, step, got[:n], at, want, err)
			}
		}
		if lower.Ops() != changes {
			t.Fatal("the view has changed the file system below it")
		}
	}
}

func TestNamesChangeOnlyInTheView(t *testing.T) {
	_, view := newView(t, []byte("text"))
	check(t, view.Rename("/d/a", "/d/b"))
	large, err := view.Create("/d/large")
	check(t, err)
	_, err = large.WriteAt([]byte("xy"), 0)
	check(t, errors.Join(err, large.Close()))
	for path, want := range map[string]string{"/d/b": "text", "/d/large": "\x00\x00"} {
		if got, err := vfs.ReadFile(view, path); string(got) != want {
			t.Errorf("%s has %q, want %q: %v", path, got, want, err)
		}
	}
	if entries, err := view.ReadDir("/d"); !slices.Equal(entries, []vfs.Entry{{Name: "b"}, {Name: "large"}}) {
		t.Errorf("the directory has %v: %v", entries, err)
	}
	_, openErr := view.Open("/d/a")
	for _, err := range []error{openErr, view.Remove("/d/a"), view.Rename("/d/a", "/d/c")} {
		if !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the old name returned %v", err)
		}
	}
	if _, err := view.ReadDir("/"); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("the list of another directory returned %v", err)
	}
}
