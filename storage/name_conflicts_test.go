package storage

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

// caselessFS ignores case but preserves it, like a Mac's volume. integration/power tests a real file system of this kind.
type caselessFS struct{ vfs.FS }

func (c caselessFS) resolve(path string) string {
	if path == "/" {
		return path
	}
	parent, name := c.resolve(filepath.Dir(path)), filepath.Base(path)
	entries, _ := c.FS.ReadDir(parent) // The call that uses the path reports a missing parent.
	for _, e := range entries {
		if strings.EqualFold(e.Name, name) {
			name = e.Name
		}
	}
	return filepath.Join(parent, name)
}

func (c caselessFS) Create(path string) (vfs.File, error)     { return c.FS.Create(c.resolve(path)) }
func (c caselessFS) Open(path string) (vfs.File, error)       { return c.FS.Open(c.resolve(path)) }
func (c caselessFS) OpenWrite(path string) (vfs.File, error)  { return c.FS.OpenWrite(c.resolve(path)) }
func (c caselessFS) Stat(path string) (vfs.Info, error)       { return c.FS.Stat(c.resolve(path)) }
func (c caselessFS) ReadDir(path string) ([]vfs.Entry, error) { return c.FS.ReadDir(c.resolve(path)) }
func (c caselessFS) Mkdir(path string) error                  { return c.FS.Mkdir(c.resolve(path)) }
func (c caselessFS) Remove(path string) error                 { return c.FS.Remove(c.resolve(path)) }

func (c caselessFS) RemoveAll(path string) error { return c.FS.RemoveAll(c.resolve(path)) }

func (c caselessFS) SyncDir(path string) error { return c.FS.SyncDir(c.resolve(path)) }

func (c caselessFS) Rename(from, to string) error { return c.FS.Rename(c.resolve(from), c.resolve(to)) }

// twins is a store with two log directories on a volume that ignores case.
type twins struct {
	*Store
	t    *testing.T
	fsys vfs.FS
}

var (
	lowerOrders, upperOrders = tp("orders", 0), tp("Orders", 0)
	twinIDs                  = map[protocol.TopicPartition]protocol.UUID{lowerOrders: {1}, upperOrders: {2}}
)

func newTwins(t *testing.T) *twins {
	fsys := caselessFS{vfs.NewMem()}
	return &twins{openStore(t, fsys, formatDirs(t, fsys, "/a", "/b"), storeConfig()), t, fsys}
}

// write appends a record with the topic's name to a log, which it creates in a log directory if necessary.
func (s *twins) write(partition protocol.TopicPartition, dir int) *Log {
	s.t.Helper()
	l, err := s.Create(partition, twinIDs[partition], s.dirs[dir])
	check(s.t, err)
	appendTest(s.t, l, record(s.t, partition.Topic), 1)
	return l
}

func (s *twins) restart() {
	closeStore(s.t, s.Store, 1)
	s.Store = openStore(s.t, s.fsys, openDirs(s.t, s.fsys, "/a", "/b"), storeConfig())
}

func (s *twins) expectValues(partition protocol.TopicPartition, want string) {
	s.t.Helper()
	l, ok := s.Get(partition)
	if !ok {
		s.t.Fatalf("%s has no log", partition)
	}
	expectEqual(s.t, "the records of "+partition.String(), fmt.Sprint(values(s.t, l, 0)), want)
}

func (s *twins) expectConflict(what string, err error) {
	s.t.Helper()
	expectError(s.t, what, err, protocol.ErrKafkaStorageError)
	if err == nil || !strings.Contains(err.Error(), "/a cannot hold Orders-0 beside orders-0") {
		s.t.Fatalf("%s: the error %v does not name the conflict", what, err)
	}
	check(s.t, s.offline())
}

func TestNameThatDiffersInCaseLeavesTheFirstLogAlone(t *testing.T) {
	s := newTwins(t)
	for range 2 {
		s.write(lowerOrders, 0)
		_, err := s.Create(upperOrders, twinIDs[upperOrders], s.dirs[0])
		s.expectConflict("the creation", err)
		expectError(t, "setting it aside", s.SetAside(upperOrders), protocol.ErrUnknownTopicOrPartition)
		expectError(t, "its deletion", s.Delete(upperOrders), protocol.ErrUnknownTopicOrPartition)
		s.restart()
	}
	s.expectValues(lowerOrders, "[orders orders]")

	check(t, s.Delete(lowerOrders))
	s.write(upperOrders, 0)
	s.restart()
	s.expectValues(upperOrders, "[Orders]")
}

func TestReplicaDoesNotMoveOntoANameThatDiffersInCase(t *testing.T) {
	s := newTwins(t)
	s.write(upperOrders, 1)
	future, err := s.CreateFuture(upperOrders, s.dirs[0])
	check(t, err)
	s.write(lowerOrders, 0)
	s.expectConflict("the end of the move", s.Replace(upperOrders, future, func(replace func() error) error { return replace() }))

	check(t, s.DropFuture(upperOrders))
	_, err = s.CreateFuture(upperOrders, s.dirs[0])
	s.expectConflict("a new move", err)
	s.restart()
	s.expectValues(lowerOrders, "[orders]")
	s.expectValues(upperOrders, "[Orders]")
}

func TestStrayIsRestoredOnlyWhereItsNameIsAvailable(t *testing.T) {
	s := newTwins(t)
	s.write(upperOrders, 0)
	check(t, s.SetAside(upperOrders))
	strays, err := s.Strays()
	check(t, err)
	s.write(lowerOrders, 0)
	s.expectConflict("the restoration", s.RestoreStray(upperOrders, strays[0]))

	check(t, s.Delete(lowerOrders))
	s.write(lowerOrders, 1)
	check(t, s.RestoreStray(upperOrders, strays[0]))
	s.expectValues(upperOrders, "[Orders]")
}

func TestTopicDoesNotOpenTheMetadataLogInAnotherCase(t *testing.T) {
	s := newTwins(t)
	check(t, s.fsys.Mkdir("/a/__cluster_metadata-0"))
	_, err := s.Create(tp("__Cluster_Metadata", 0), protocol.UUID{3}, s.dirs[0])
	expectError(t, "the creation", err, errNameConflict)
	expectEqual(t, "the files of the metadata log", len(fileNames(t, s.fsys, "/a/__cluster_metadata-0")), 0)
}
