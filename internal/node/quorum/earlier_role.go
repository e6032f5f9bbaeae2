package quorum

import (
	"slices"

	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/raftlog"
)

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
	return nil, sidefile.QuorumState.Remove(c.Metadata.FS, c.Metadata.Dir)
}
