// Package quorumstate reads and writes quorum-state, Kafka's record of the last election.
//
// Raft's own state is in raft.db. A node writes this file once it knows a leader, so that Kafka's tools can read
// it and a Kafka controller can start on a copy of the directory.
package quorumstate

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

// State is the file's JSON object: one line without a newline, with the fields in Kafka's
// order. Version 0 is for a static quorum. Version 1 has no cluster ID, applied offset or voters.
type State struct {
	ClusterID     string                   `json:"clusterId"` // always empty, as in Kafka
	LeaderID      protocol.NodeID          `json:"leaderId"`
	LeaderEpoch   protocol.ControllerEpoch `json:"leaderEpoch"`
	VotedID       protocol.NodeID          `json:"votedId"`
	AppliedOffset int64                    `json:"appliedOffset"` // always 0
	CurrentVoters []Voter                  `json:"currentVoters"`
	DataVersion   int16                    `json:"data_version"`
}

// Voter is a voter of a static quorum.
type Voter struct {
	ID protocol.NodeID `json:"voterId"`
}

// dynamicState is version 1, for a dynamic quorum, whose voters are in the log.
type dynamicState struct {
	LeaderID         protocol.NodeID          `json:"leaderId"`
	LeaderEpoch      protocol.ControllerEpoch `json:"leaderEpoch"`
	VotedID          protocol.NodeID          `json:"votedId"`
	VotedDirectoryID string                   `json:"votedDirectoryId"`
	DataVersion      int16                    `json:"data_version"`
}

// New returns the state after an election. staticVoters is empty if the voters are in the log.
func New(leader protocol.NodeID, epoch protocol.ControllerEpoch, staticVoters []protocol.NodeID) State {
	s := State{LeaderID: leader, LeaderEpoch: epoch, VotedID: protocol.NoNode}
	for _, id := range staticVoters {
		s.CurrentVoters = append(s.CurrentVoters, Voter{id})
	}
	if len(staticVoters) == 0 {
		s.DataVersion = 1
	}
	return s
}

func (s State) encode() ([]byte, error) {
	if s.DataVersion == 0 {
		return json.Marshal(s)
	}
	return json.Marshal(dynamicState{
		LeaderID: s.LeaderID, LeaderEpoch: s.LeaderEpoch, VotedID: s.VotedID,
		VotedDirectoryID: protocol.ZeroUUID.String(), DataVersion: s.DataVersion,
	})
}

// Read reads the file in the metadata log's directory. ok is false if it does not exist.
func Read(fsys vfs.FS, dir string) (s State, ok bool, err error) {
	path := sidefile.QuorumState.Path(dir)
	raw, err := sidefile.QuorumState.Read(fsys, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return s, false, nil
	}
	if err != nil {
		return s, false, err
	}
	if err := json.Unmarshal(raw, &s); err != nil {
		return s, false, fmt.Errorf("%s is damaged: %w: delete it if raft.db is known to be current, otherwise restore both from a backup", path, err)
	}
	if s.DataVersion != 0 && s.DataVersion != 1 {
		return s, false, fmt.Errorf("%s: unknown data_version %d", path, s.DataVersion)
	}
	return s, true, nil
}

// Write replaces the file atomically.
func (s State) Write(fsys vfs.FS, dir string) error {
	raw, err := s.encode()
	if err != nil {
		return err
	}
	if err := sidefile.QuorumState.Replace(fsys, dir, raw); err != nil {
		return fmt.Errorf("write %s: %w", sidefile.QuorumState.Path(dir), err)
	}
	return nil
}
