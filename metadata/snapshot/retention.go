package snapshot

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/storage/vfs"
)

const (
	// retain is the number of snapshots to keep for a restart: the newest, and the one before, in
	// case a peer is still reading it or the newest is damaged.
	retain = 2
	// maxHistoryCheckpoints limits the older checkpoints, which are kept for the history. With the
	// default settings, the log has two or three segments and needs as many.
	maxHistoryCheckpoints = 6
)

// RestartCheckpoints lists the checkpoints from which a node may have to restart, oldest first: the
// two newest, and those of Raft's snapshots. The log must keep the records after them.
func RestartCheckpoints(fsys vfs.FS, dir string) ([]ID, error) {
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("list checkpoints: %w", err)
	}
	return restartCheckpointsAmong(fsys, dir, entries)
}

func restartCheckpointsAmong(fsys vfs.FS, dir string, entries []vfs.Entry) ([]ID, error) {
	ids := checkpointsAmong(entries)
	if len(ids) <= retain {
		return ids, nil
	}
	sidecars, err := sidecarsAmong(fsys, dir, entries)
	if err != nil {
		return nil, err
	}
	var needed []ID
	for i, id := range ids {
		hasSidecar := slices.ContainsFunc(sidecars, func(s *sidecar) bool { return s.Checkpoint == id.FileName() })
		if hasSidecar || i >= len(ids)-retain {
			needed = append(needed, id)
		}
	}
	return needed, nil
}

// Reap removes the checkpoints that neither a restart nor the history needs, on a node that is not
// a voter. It removes nothing while a sidecar is unfinished, because a node that is joining is then about
// to record one of the checkpoints as Raft's.
func Reap(fsys vfs.FS, dir string) error {
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("list checkpoints: %w", err)
	}
	if slices.ContainsFunc(entries, func(e vfs.Entry) bool { return strings.HasSuffix(e.Name, sidecarSuffix+partSuffix) }) {
		return nil
	}
	needed, err := restartCheckpointsAmong(fsys, dir, entries)
	if err != nil {
		return err
	}
	return removeCheckpoints(fsys, dir, entries, func(id ID) bool { return slices.Contains(needed, id) })
}

// removeCheckpoints removes the checkpoints among the entries, except those for a restart and for the history.
func removeCheckpoints(fsys vfs.FS, dir string, entries []vfs.Entry, forRestart func(ID) bool) error {
	old := slices.DeleteFunc(checkpointsAmong(entries), forRestart)
	history := historyCheckpoints(old, segment.Offsets(entries, segment.LogSuffix))
	for _, id := range old {
		if slices.Contains(history, id) {
			continue
		}
		if err := fsys.Remove(filepath.Join(dir, id.FileName())); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove an old checkpoint: %w", err)
		}
	}
	return nil
}

// historyCheckpoints chooses the first checkpoint in each segment. A replay begins there once
// retention has deleted the earlier segments. Both arguments are sorted.
func historyCheckpoints(ids []ID, segmentBases []int64) []ID {
	var kept []ID
	for _, base := range segmentBases {
		first := slices.IndexFunc(ids, func(id ID) bool { return id.Offset >= base })
		if base > 0 && first >= 0 { // a replay from offset 0 needs no checkpoint
			kept = append(kept, ids[first])
		}
	}
	kept = slices.Compact(kept)
	// Beyond the limit, drop the checkpoint that leaves the smallest gap, so that the rest stay spread out.
	gapWithout := func(i int) int64 { return kept[i+1].Offset - kept[i-1].Offset }
	for len(kept) > maxHistoryCheckpoints {
		drop := 1
		for i := 2; i < len(kept)-1; i++ {
			if gapWithout(i) < gapWithout(drop) {
				drop = i
			}
		}
		kept = slices.Delete(kept, drop, drop+1)
	}
	return kept
}
