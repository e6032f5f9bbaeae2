package storage

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/vfs"
)

// advisedFS notes the advice that its files are given, in steps.
type advisedFS struct {
	vfs.FS
	advice []string
}

type advisedFile struct {
	vfs.File
	fs *advisedFS
}

func (a *advisedFS) Create(path string) (vfs.File, error)    { return a.advised(a.FS.Create(path)) }
func (a *advisedFS) OpenWrite(path string) (vfs.File, error) { return a.advised(a.FS.OpenWrite(path)) }

func (a *advisedFS) advised(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return advisedFile{f, a}, nil
}

func (f advisedFile) WriteOut(n int64) error { return f.note("write", n) }
func (f advisedFile) Evict(n int64) error    { return f.note("evict", n) }

func (f advisedFile) note(what string, n int64) error {
	if n != 0 {
		f.fs.advice = append(f.fs.advice, fmt.Sprint(what, " ", float64(n)/writeStep))
	}
	return nil
}

func TestEviction(t *testing.T) {
	var inSteps []string
	for mib := 2; mib <= 24; mib++ {
		inSteps = append(inSteps, fmt.Sprint("write ", mib))
		if mib > 16 {
			inSteps = append(inSteps, fmt.Sprint("evict ", mib-16))
		}
	}
	for _, tt := range []struct {
		name             string
		size             int
		off, leads, read bool
		want             []string
	}{
		{name: "copies in bulk", size: 1 << 20, want: inSteps},
		{name: "small copies", size: bulkAppend / 2},
		{name: "copies that are read", size: 1 << 20, read: true},
		{name: "a leader", size: 1 << 20, leads: true},
		{name: "turned off", size: 1 << 20, off: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fs := &advisedFS{FS: vfs.NewMem()}
				s := openStore(t, fs, formatDirs(t, fs, "/a"), StoreConfig{EvictCopies: !tt.off})
				l, err := s.Create(tp("t", 0), protocol.UUID{1}, nil)
				check(t, err)
				ctx, cancel := context.WithCancel(t.Context())
				var group sync.WaitGroup
				group.Go(func() { check(t, s.Run(ctx, nil)) })
				defer group.Wait()
				defer cancel()
				data := records(t, 1, tt.size)
				for offset := range int64(3 * evictStep / tt.size) {
					if batch.Batch(data).SetBaseOffset(offset); tt.leads {
						_, err = l.AppendAsLeader(data, 0, AppendOptions{})
					} else {
						_, err = l.AppendAsFollower(data)
					}
					check(t, err)
					if tt.read {
						slice, err := l.Read(offset, 1, math.MaxInt64, true)
						check(t, err)
						slice.Release()
					}
					synctest.Wait()
				}
				if !slices.Equal(fs.advice, tt.want) {
					t.Errorf("advice %q, want %q", fs.advice, tt.want)
				}
			})
		})
	}
}

// On a real file eviction changes no byte, whatever has become of the log since it was
// asked for.
func TestEvictionKeepsTheBytes(t *testing.T) {
	l := openTest(t, vfs.OS(), t.TempDir()+"/t-0", LogOptions{Config: DefaultLogConfig()})
	const batches = 4 * evictStep >> 20
	data := records(t, 1, 1<<20)
	l.unread = evictStep // as if a follower had copied them
	for range batches {
		appendTest(t, l, data, 0)
		check(t, l.evict())
	}
	check(t, l.TruncateTo(batches-1))
	check(t, l.evict())
	read := all(t, l, 0)
	if len(read) != batches-1 {
		t.Errorf("%d batches, want %d", len(read), batches-1)
	}
	for _, b := range read {
		check(t, b.CheckCRC())
	}
	check(t, l.Close())
	check(t, l.evict())
}
