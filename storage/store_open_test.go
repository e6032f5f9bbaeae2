package storage

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

type listingCounter struct {
	vfs.FS
	count atomic.Int64
}

func (c *listingCounter) ReadDir(path string) ([]vfs.Entry, error) {
	c.count.Add(1)
	return c.FS.ReadDir(path)
}

func TestStartListsEachDirectoryOnce(t *testing.T) {
	const logs = 5
	mem, s := unsyncedStore(t, logs)
	killed := mem.Kill()
	closeStore(t, s, 1)
	for _, left := range []*vfs.Mem{killed, mem} {
		counter := &listingCounter{FS: left}
		openStore(t, counter, openDirs(t, counter, "/a"), storeConfig())
		if got := counter.count.Load(); got != logs+1 {
			t.Errorf("opening %d logs took %d listings", logs, got)
		}
	}
}

// segmentGate blocks the reading of segments until open is closed.
type segmentGate struct {
	vfs.FS
	arrived atomic.Int64
	open    chan struct{}
}

func (g *segmentGate) OpenWrite(path string) (vfs.File, error) {
	gated := &interceptedFS{g.FS, func(int) {
		g.arrived.Add(1)
		<-g.open
	}}
	return gated.OpenWrite(path)
}

func TestOpenParallelism(t *testing.T) {
	for _, c := range []struct{ openThreads, valueBytes, want int }{{0, 1, 2}, {4, 1, 4}, {4, segment.ScanSize, 2}} {
		synctest.Test(t, func(t *testing.T) {
			mem, cfg := vfs.NewMem(), DefaultStoreConfig()
			cfg.OpenThreads, cfg.Now = c.openThreads, now
			s := openStore(t, mem, formatDirs(t, mem, "/a"), cfg)
			for i := range int32(6) {
				l, err := s.Create(tp("x", i), protocol.UUID{1}, nil)
				check(t, err)
				appendTest(t, l, record(t, strings.Repeat("a", c.valueBytes)), 1)
			}
			gate := &segmentGate{FS: mem.Kill(), open: make(chan struct{})}
			go func() {
				defer close(gate.open)
				synctest.Wait()
				if got := int(gate.arrived.Load()); got != c.want {
					t.Errorf("%+v: %d segments are recovered at a time", c, got)
				}
			}()
			openStore(t, gate, openDirs(t, gate, "/a"), cfg)
		})
	}
}
