package storage

import (
	"math"
	"testing"

	"github.com/klamm/klamm/storage/vfs"
)

func (f advisedFile) ExpectSequentialReads() { f.fs.advice = append(f.fs.advice, "sequential") }

func TestOnlyALargeReadOfABacklogAsksForReadAhead(t *testing.T) {
	fsys := &advisedFS{FS: vfs.NewMem()}
	l, err := OpenLog(fsys, "/t-0", LogOptions{Config: DefaultLogConfig()})
	check(t, err)
	defer l.Close()
	for offset := range 3 * backlogReadBytes / replicaBatchBytes {
		_, err := l.AppendAsFollower(replicaBatch(t, offset))
		check(t, err)
	}
	for _, read := range []struct {
		name             string
		maxBytes, advice int
	}{
		{"a small read", backlogReadBytes / 2, 0},
		{"a read up to the end", math.MaxInt32, 0},
		{"a large read", 2 * backlogReadBytes, 1},
		{"a second large read", 2 * backlogReadBytes, 1},
	} {
		s, err := l.Read(0, read.maxBytes, math.MaxInt64, true)
		check(t, err)
		s.Release()
		expectEqual(t, "the advice after "+read.name, len(fsys.advice), read.advice)
	}
}
