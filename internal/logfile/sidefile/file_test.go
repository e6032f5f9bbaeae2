package sidefile

import (
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"slices"
	"syscall"
	"testing"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/storage/vfs"
)

const (
	dir = "/d"
	// missing stands for the content of a file that does not exist.
	missing = "(missing)"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// diskWith returns a file system on which Boot durably has the content.
func diskWith(t *testing.T, content string) *vfs.Mem {
	t.Helper()
	mem := vfs.NewMem()
	check(t, durable.MkdirAll(mem, dir))
	if content != missing {
		check(t, Boot.Replace(mem, dir, []byte(content)))
	}
	return mem
}

// contentOn reads Boot, and checks that all ways to find it agree.
func contentOn(t *testing.T, fsys vfs.FS) string {
	t.Helper()
	exists, err := Boot.Exists(fsys, dir)
	check(t, err)
	entries, err := fsys.ReadDir(dir)
	check(t, err)
	data, err := Boot.Read(fsys, dir)
	if Boot.IsAmong(entries) != exists || errors.Is(err, fs.ErrNotExist) == exists {
		t.Fatalf("Exists is %t, but the directory has %v and Read returns the error %v", exists, entries, err)
	}
	if !exists {
		return missing
	}
	check(t, err)
	return string(data)
}

var changes = []struct {
	name, before, after string
	durable, unsynced   func(vfs.FS, string) error
	steps               []string // of the durable variant
}{
	{"create", missing, "", Boot.Create, Boot.CreateUnsynced, []string{"create", "syncdir"}},
	{"create again", "", "", Boot.Create, Boot.CreateUnsynced, []string{"create", "syncdir"}},
	{"first write", missing, "new", replace, replaceUnsynced, []string{"create", "write", "sync", "rename", "syncdir"}},
	{"replace", "the old content", "new", replace, replaceUnsynced, []string{"create", "write", "sync", "rename", "syncdir"}},
	{"remove", "the old content", missing, Boot.Remove, Boot.RemoveUnsynced, []string{"remove", "syncdir"}},
}

func replace(fsys vfs.FS, dir string) error { return Boot.Replace(fsys, dir, []byte("new")) }

func replaceUnsynced(fsys vfs.FS, dir string) error {
	return Boot.ReplaceUnsynced(fsys, dir, []byte("new"))
}

func TestPowerCutLeavesTheOldOrTheNewFile(t *testing.T) {
	for _, c := range changes {
		for cut := 1; cut <= len(c.steps)+1; cut++ {
			mem := diskWith(t, c.before)
			mem.CutPowerAt(mem.Ops() + cut)
			err := c.durable(mem, dir)
			if completes := cut > len(c.steps); completes != (err == nil) {
				t.Fatalf("%s with a power cut at step %d: %v", c.name, cut, err)
			}
			for seed := range uint64(20) {
				got := contentOn(t, mem.Crash(rand.New(rand.NewPCG(seed, 0))))
				if got != c.after && (err == nil || got != c.before) {
					t.Fatalf("%s with a power cut at step %d returned %v and left %q (seed %d)", c.name, cut, err, got, seed)
				}
			}
		}
	}
}

func TestUnsyncedChangesLackOnlyTheSyncOfTheDirectory(t *testing.T) {
	for _, c := range changes {
		stepsOf := func(change func(vfs.FS, string) error) (steps []string) {
			mem := diskWith(t, c.before)
			mem.SetHook(func(op vfs.Op) error {
				steps = append(steps, op.Kind)
				return nil
			})
			check(t, change(mem, dir))
			if got := contentOn(t, mem); got != c.after {
				t.Errorf("%s left %q, want %q", c.name, got, c.after)
			}
			return steps
		}
		synced, unsynced := stepsOf(c.durable), stepsOf(c.unsynced)
		if !slices.Equal(synced, c.steps) || !slices.Equal(unsynced, c.steps[:len(c.steps)-1]) {
			t.Errorf("%s takes the steps %v, and unsynced %v; want %v", c.name, synced, unsynced, c.steps)
		}
	}
}

func TestRemovingAMissingFileCostsNoSync(t *testing.T) {
	mem := diskWith(t, missing)
	mem.SetHook(func(op vfs.Op) error {
		if op.Kind == "syncdir" {
			t.Error("the directory was synced")
		}
		return nil
	})
	check(t, Boot.Remove(mem, dir))
	check(t, Boot.RemoveUnsynced(mem, dir))
}

func TestFullVolumeKeepsTheOldContent(t *testing.T) {
	mem := diskWith(t, "old")
	mem.SetVolume(5)
	if err := replace(mem, dir); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("got %v, want ENOSPC", err)
	}
	entries, err := mem.ReadDir(dir)
	check(t, err)
	if got := contentOn(t, mem); got != "old" || len(entries) != 1 {
		t.Errorf("the file has %q, and the directory %v", got, entries)
	}
}

func TestExistsFailsIfItCannotTell(t *testing.T) {
	notADirectory := Boot.Path(t.TempDir())
	check(t, os.WriteFile(notADirectory, nil, 0o644))
	if exists, err := Voted.Exists(vfs.OS(), notADirectory); exists || !errors.Is(err, syscall.ENOTDIR) {
		t.Errorf("got %t and %v, want ENOTDIR", exists, err)
	}
}

// ballastedFS has no room for a new file until the ballast has shrunk.
type ballastedFS struct {
	vfs.FS
	ballast string
}

func (b ballastedFS) Create(path string) (vfs.File, error) {
	if info, err := os.Stat(b.ballast); err != nil || info.Size() >= 2*ballastStep {
		return nil, &fs.PathError{Op: "open", Path: path, Err: syscall.ENOSPC}
	}
	return b.FS.Create(path)
}

func TestOnlyTheMetadataLogsFilesUseTheBallast(t *testing.T) {
	for name, write := range map[string]func(File, vfs.FS, string) error{
		"create":  File.Create,
		"replace": func(f File, fsys vfs.FS, dir string) error { return f.Replace(fsys, dir, []byte("new")) },
	} {
		dir := t.TempDir()
		fsys := ballastedFS{vfs.OS(), Ballast.Path(dir)}
		check(t, os.WriteFile(fsys.ballast, make([]byte, 3*ballastStep), 0o644))
		if err := write(Boot, fsys, dir); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("%s %s: got %v, want ENOSPC", name, Boot.Name, err)
		}
		if err := write(Split, fsys, dir); err != nil {
			t.Errorf("%s %s: %v", name, Split.Name, err)
		}
	}
}

// The other files of that directory are private, because the metadata has secrets.
func TestQuorumStateHasTheModeOfAnOrdinaryFile(t *testing.T) {
	ordinary := t.TempDir()
	private := ordinary + "/__cluster_metadata-0"
	check(t, os.Mkdir(private, 0o755))
	modeOf := func(f File, dir string) fs.FileMode {
		check(t, f.Replace(vfs.OS(), dir, []byte("{}")))
		info, err := os.Stat(f.Path(dir))
		check(t, err)
		return info.Mode().Perm()
	}
	if got, want := modeOf(QuorumState, private), modeOf(Boot, ordinary); got != want {
		t.Errorf("the mode is %v, want %v", got, want)
	}
	if got := modeOf(Split, private); got != 0o600 {
		t.Errorf("the mode of %s is %v, want 0600", Split.Name, got)
	}
}
