package quorum

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/klamm/klamm/raftlog"
	"github.com/klamm/klamm/storage/vfs"
)

// quorumStateFile is where a voter records its last election, and a broker the epoch that it follows.
const quorumStateFile = "quorum-state"

// prepareRaft returns the voters with which a new Raft log begins, after it has dealt with what an
// earlier role has left in the directory.
//
// Raft refuses a store whose term is below the epoch in quorum-state, because it has lost votes. A
// directory that the metadata log does not list as a voter has none to lose, and that epoch comes
// from its time as a broker. Such a node waits to be added, whatever it was formatted with.
func (c *controllerRole) prepareRaft() ([]raftlog.Voter, error) {
	recorded := c.voters.logVoters() // nil in a static quorum
	if recorded == nil || slices.ContainsFunc(recorded, c.isOwn) {
		return c.voters.initial, nil
	}
	err := os.Remove(filepath.Join(c.Metadata.Dir, quorumStateFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return nil, vfs.OS().SyncDir(c.Metadata.Dir)
}
