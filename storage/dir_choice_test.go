package storage

import (
	"errors"
	"testing"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

func TestNewLogsAvoidACrowdedDirectory(t *testing.T) {
	for name, c := range map[string]struct {
		totalMiB, freeMiB [2]int64
		want              [2]int
	}{
		"crowded":         {[2]int64{64, 64}, [2]int64{22, 63}, [2]int{0, 4}},
		"similar":         {[2]int64{64, 64}, [2]int64{22, 30}, [2]int{2, 2}},
		"small but empty": {[2]int64{64, 640}, [2]int64{60, 600}, [2]int{2, 2}},
	} {
		mem := vfs.NewMem()
		dirs := formatDirs(t, mem, "/a", "/b")
		store := openStore(t, mem, dirs, DefaultStoreConfig())
		for i, d := range dirs {
			d.space.total.Store(c.totalMiB[i] * mib)
			d.space.free.Store(c.freeMiB[i] * mib)
		}
		logs := make(map[*Dir]int)
		for i := range int32(4) {
			l, err := store.Create(tp("t", i), protocol.UUID{1}, nil)
			check(t, err)
			logs[l.Dir()]++
		}
		if got := [2]int{logs[dirs[0]], logs[dirs[1]]}; got != c.want {
			t.Errorf("%s: the directories have %v logs, want %v", name, got, c.want)
		}
	}
}

func TestNewLogAvoidsAPreferredDirectoryThatHasBecomeUnusable(t *testing.T) {
	for name, spoil := range map[string]func(*Dir){
		"full":    func(d *Dir) { d.space.full.Store(true) },
		"offline": func(d *Dir) { d.Fail(errors.New("broken disk")) },
	} {
		mem := vfs.NewMem()
		dirs := formatDirs(t, mem, "/a", "/b")
		store := openStore(t, mem, dirs, DefaultStoreConfig())
		store.Prefer(tp("t", 0), dirs[0])
		spoil(dirs[0])
		if l, err := store.Create(tp("t", 0), protocol.UUID{1}, nil); err != nil || l.Dir() != dirs[1] {
			t.Errorf("%s: the log is not in the other directory, and the error is %v", name, err)
		}
	}
}
