package migrate

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/klamm/klamm/admin/offline"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
)

const (
	// fenceVersion is a data_version of quorum-state that Kafka and klamm refuse.
	fenceVersion = 1000
)

// phase names the last step that a node has completed.
type phase string

const (
	offered   phase = "offered"   // the log is frozen
	staged    phase = "staged"    // the staging directory is complete
	agreed    phase = "agreed"    // that is true of all voters
	saved     phase = "saved"     // Kafka's files are in the backup
	reverting phase = "reverting" // klamm cannot start any more
	exported  phase = "exported"  // the metadata log has all entries of the Raft store
)

// state is the content of quorum-state while a migration or its reversal is in progress.
type state struct {
	Version int    `json:"data_version"`
	Phase   phase  `json:"klammMigration"`
	Status  status `json:"status"`
	// Addresses are those of the other voters.
	Addresses map[protocol.NodeID]string `json:"addresses"`
	// Original is the file that the state has replaced.
	Original []byte `json:"original"`
}

func (s *state) isRevert() bool { return s.Phase == reverting || s.Phase == exported }

// status is what a voter tells the others.
type status struct {
	ClusterID string          `json:"clusterId"`
	Node      protocol.NodeID `json:"node"`
	Voters    []voter         `json:"voters"` // by ID
	Log       position        `json:"log"`
	// Epoch is the highest that the node has seen.
	Epoch protocol.ControllerEpoch `json:"epoch"`
	// Plan is nil until the node has staged it.
	Plan *plan `json:"plan"`
}

type voter struct {
	ID        protocol.NodeID `json:"id"`
	Directory protocol.UUID   `json:"directory"` // zero in a static quorum
}

func (s status) voterIDs() (ids []protocol.NodeID) {
	for _, v := range s.Voters {
		ids = append(ids, v.ID)
	}
	return ids
}

func (s status) isStatic() bool {
	return len(s.Voters) > 0 && s.Voters[0].Directory == protocol.ZeroUUID
}

// writeElection writes a quorum-state without a leader or a vote.
func (s status) writeElection(dir string, epoch protocol.ControllerEpoch) error {
	var static []protocol.NodeID
	if s.isStatic() {
		static = s.voterIDs()
	}
	return raftlog.WriteObserverState(dir, protocol.NoNode, epoch, static)
}

// position is the end of a log.
type position struct {
	LastEpoch protocol.ControllerEpoch `json:"lastEpoch"`
	EndOffset int64                    `json:"endOffset"`
}

func (p position) String() string {
	return fmt.Sprintf("end offset %d in epoch %d", p.EndOffset, p.LastEpoch)
}

// plan is what the new quorum begins with.
type plan struct {
	Source protocol.NodeID          `json:"source"`
	Log    position                 `json:"log"`
	Epoch  protocol.ControllerEpoch `json:"epoch"`
	Digest string                   `json:"digest"` // of the metadata at the end of the log
}

// choose returns the plan, without its digest, for the offers of all voters.
func choose(offers []status) plan {
	best := slices.MaxFunc(offers, func(a, b status) int {
		return cmp.Or(cmp.Compare(a.Log.LastEpoch, b.Log.LastEpoch), cmp.Compare(a.Log.EndOffset, b.Log.EndOffset), cmp.Compare(b.Node, a.Node))
	})
	p := plan{Source: best.Node, Log: best.Log}
	for _, o := range offers {
		p.Epoch = max(p.Epoch, o.Epoch)
	}
	return p
}

// readState returns nil if no migration is in progress in a metadata log's directory.
func readState(dir string) (*state, error) {
	path := sidefile.QuorumState.Path(dir)
	raw, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	// Any other content is left to the readers of the ordinary file.
	var s state
	err = json.Unmarshal(raw, &s)
	if s.Version != fenceVersion {
		return nil, nil
	}
	isKnownPhase := slices.Contains([]phase{offered, staged, agreed, saved, reverting, exported}, s.Phase)
	lacksPlan := s.Status.Plan == nil && s.Phase != offered && !s.isRevert()
	if err != nil || !isKnownPhase || lacksPlan {
		return nil, fmt.Errorf("%s holds a migration that is damaged or of another version of klamm", path)
	}
	return &s, nil
}

// CheckIdle returns an error if a migration of the node, or its reversal, is incomplete.
func CheckIdle(cfg *config.Config) error {
	dir := filepath.Join(cfg.Dirs.Metadata, offline.MetadataLogDir)
	s, err := readState(dir)
	switch {
	case s == nil:
		return err
	case s.isRevert():
		return fmt.Errorf("%s is partly reverted to Kafka; run klamm storage migrate revert again", dir)
	}
	return fmt.Errorf("%s is partly migrated; run klamm storage migrate node again, or klamm storage migrate revert", dir)
}
