package storage

import "github.com/klamm/klamm/storage/vfs"

// OfflineDir returns a log directory that could not be opened, and is therefore out of
// service from the start. A store that has one does not create replicas that may be in it.
func OfflineDir(fsys vfs.FS, path string, meta MetaProperties, cause error) *Dir {
	d := &Dir{fs: fsys, path: path, meta: meta, lock: noLock{}, failed: make(chan struct{}), cleanEpoch: -1}
	d.Fail(cause)
	return d
}

type noLock struct{}

func (noLock) Close() error { return nil }

// IsReplicaDir reports whether a directory of this name in a log directory holds a replica.
// The metadata log, strays and logs that await deletion do not count.
func IsReplicaDir(name string) bool {
	_, kind := parseDirName(name)
	return kind == dirLog || kind == dirFuture
}
