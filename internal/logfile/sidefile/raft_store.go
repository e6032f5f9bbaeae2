package sidefile

import "github.com/klamm/klamm/storage/vfs"

// DiscardUnusedRaftStore removes RaftStore and its marks if RaftFounding shows that Raft has never started.
func DiscardUnusedRaftStore(fsys vfs.FS, dir string) error {
	if unused, err := RaftFounding.Exists(fsys, dir); err != nil || !unused {
		return err
	}
	for _, file := range []File{RaftMark, RaftStore, RaftFounding} {
		if err := file.Remove(fsys, dir); err != nil {
			return err
		}
	}
	return nil
}
