package offline

import (
	"errors"
	"slices"

	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/storage/vfs"
)

// VoterPaths returns the directories that belong to voters. It fails if there are none.
func (r *Recovery) VoterPaths() (paths []string, _ error) {
	for _, n := range r.nodes {
		if n.isVoter() {
			paths = append(paths, n.path)
		}
	}
	if len(paths) == 0 {
		return nil, errors.New("none of the directories belongs to a voter: pass those of the controllers")
	}
	return paths, nil
}

func (l *survivor) isVoter() bool { return slices.Contains(l.voters(), l.q.Meta.NodeID) }

// SkipEpochs leaves the quorum as it is, and makes each of its voters here skip leader epochs and
// producer IDs when it next becomes the active controller. That lets a cluster continue with a
// bucket that is newer than its disks, or that another copy of it has used.
func (r *Recovery) SkipEpochs() error {
	if _, err := r.VoterPaths(); err != nil {
		return err
	}
	for _, n := range r.nodes {
		if !n.isVoter() {
			continue
		}
		if err := sidefile.Recovered.Create(vfs.OS(), n.q.Dir); err != nil {
			return err
		}
	}
	return nil
}
