package storage

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

// keptStore has a log of 40 records in several segments.
func keptStore(t *testing.T, fsys vfs.FS, path string, now *time.Time) (*Store, *Log) {
	cfg := DefaultStoreConfig()
	cfg.LogConfig, cfg.Now = func(string) LogConfig { return smallConfig() }, func() time.Time { return *now }
	s := openStore(t, fsys, formatDirs(t, fsys, path), cfg)
	l, err := s.Create(tp("t", 0), protocol.UUID{1}, nil)
	check(t, err)
	for range 40 {
		appendTest(t, l, records(t, 1, 300), 0)
	}
	if l.SegmentCount() < 3 {
		t.Fatalf("the log has only %d segments", l.SegmentCount())
	}
	return s, l
}

func TestKeptRecordsOutliveTheTruncation(t *testing.T) {
	for _, from := range []int64{0, 3, 39} {
		for path, fsys := range map[string]vfs.FS{"/data": vfs.NewMem(), filepath.Join(t.TempDir(), "data"): vfs.OS()} {
			s, l := keptStore(t, fsys, path, new(testNow))
			want := all(t, l, from)
			check(t, s.KeepRecords(tp("t", 0), l, Loss{From: from, To: 40}))
			check(t, l.TruncateTo(from))
			for range 40 {
				appendTest(t, l, record(t, "other"), 1)
			}
			if mem, ok := fsys.(*vfs.Mem); ok {
				fsys = mem.Crash(nil)
			}
			strays, err := Strays(fsys, path)
			if check(t, err); len(strays) != 1 || strays[0].Loss.From != from {
				t.Fatalf("the strays are %+v", strays)
			}
			copied := openTest(t, fsys, strays[0].Path, smallOptions())
			if got := all(t, copied, copied.LogStartOffset()); !slices.EqualFunc(got, want, slices.Equal) {
				t.Errorf("the copy from offset %d in %s has %d batches, want the %d of the log", from, path, len(got), len(want))
			}
		}
	}
}

func TestOnlyExpiringCopiesExpireAndTheirLossStays(t *testing.T) {
	now := testNow
	s, l := keptStore(t, vfs.NewMem(), "/data", &now)
	for _, expires := range []bool{false, true} {
		check(t, s.KeepRecords(tp("t", 0), l, Loss{To: 40, Expires: expires}))
	}
	for _, age := range []time.Duration{KeptRetention, KeptRetention + time.Second} {
		now = testNow.Add(age)
		losses, err := s.ExpireLosses()
		if check(t, err); len(losses) != 2 {
			t.Fatalf("after %v the losses are %+v", age, losses)
		}
		for _, loss := range losses {
			if gone := loss.RecordBytes == 0; gone != (loss.Loss.Expires && age > KeptRetention) {
				t.Errorf("after %v, %+v has %d bytes", age, loss.Loss, loss.RecordBytes)
			}
		}
	}
}
