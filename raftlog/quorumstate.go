package raftlog

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

// The file quorum-state is Kafka's record of the last election. Raft's own state is in Bolt. The file
// is written once a leader is known, so that Kafka's tools can read it and a Kafka controller can
// start on a copy of the directory.

// quorumState is the file's JSON object: one line without a newline, with the fields in Kafka's
// order. Version 0 is for a static quorum. Version 1 has no cluster ID, applied offset or voters.
type quorumState struct {
	ClusterID     string                   `json:"clusterId"` // always empty, as in Kafka
	LeaderID      protocol.NodeID          `json:"leaderId"`
	LeaderEpoch   protocol.ControllerEpoch `json:"leaderEpoch"`
	VotedID       protocol.NodeID          `json:"votedId"`
	AppliedOffset int64                    `json:"appliedOffset"` // always 0
	CurrentVoters []quorumVoter            `json:"currentVoters"`
	DataVersion   int16                    `json:"data_version"`
}

type quorumVoter struct {
	ID protocol.NodeID `json:"voterId"`
}

// dynamicQuorumState is version 1, for a dynamic quorum, whose voters are in the log.
type dynamicQuorumState struct {
	LeaderID         protocol.NodeID          `json:"leaderId"`
	LeaderEpoch      protocol.ControllerEpoch `json:"leaderEpoch"`
	VotedID          protocol.NodeID          `json:"votedId"`
	VotedDirectoryID string                   `json:"votedDirectoryId"`
	DataVersion      int16                    `json:"data_version"`
}

func newQuorumState(leader protocol.NodeID, epoch protocol.ControllerEpoch, voters []Voter) quorumState {
	qs := quorumState{LeaderID: leader, LeaderEpoch: epoch, VotedID: protocol.NoNode}
	for _, v := range voters {
		qs.CurrentVoters = append(qs.CurrentVoters, quorumVoter{v.ID})
		if v.DirectoryID != protocol.ZeroUUID {
			qs.DataVersion = 1
		}
	}
	return qs
}

func (qs quorumState) encode() ([]byte, error) {
	if qs.DataVersion == 0 {
		return json.Marshal(qs)
	}
	return json.Marshal(dynamicQuorumState{
		LeaderID: qs.LeaderID, LeaderEpoch: qs.LeaderEpoch, VotedID: qs.VotedID,
		VotedDirectoryID: protocol.ZeroUUID.String(), DataVersion: qs.DataVersion,
	})
}

// readQuorumState reads the file. ok is false if it does not exist.
func readQuorumState(dir string) (qs quorumState, ok bool, err error) {
	path := sidefile.QuorumState.Path(dir)
	raw, err := sidefile.QuorumState.Read(vfs.OS(), dir)
	if errors.Is(err, fs.ErrNotExist) {
		return qs, false, nil
	}
	if err != nil {
		return qs, false, err
	}
	if err := json.Unmarshal(raw, &qs); err != nil {
		return qs, false, fmt.Errorf("%s is damaged: %w: delete it if raft.db is known to be current, otherwise restore both from a backup", path, err)
	}
	if qs.DataVersion != 0 && qs.DataVersion != 1 {
		return qs, false, fmt.Errorf("%s: unknown data_version %d", path, qs.DataVersion)
	}
	return qs, true, nil
}

// write replaces the file atomically.
func (qs quorumState) write(dir string) error {
	raw, err := qs.encode()
	if err != nil {
		return err
	}
	if err := sidefile.QuorumState.Replace(vfs.OS(), dir, raw); err != nil {
		return fmt.Errorf("write %s: %w", sidefile.QuorumState.Path(dir), err)
	}
	return nil
}

// WriteObserverState writes the leader and epoch to the quorum-state of an observer that is not a
// Raft member. voters are those of a static quorum, or nil if the voters are in the log.
func WriteObserverState(dir string, leader protocol.NodeID, epoch protocol.ControllerEpoch, voters []protocol.NodeID) error {
	qs := quorumState{LeaderID: leader, LeaderEpoch: epoch, VotedID: protocol.NoNode}
	for _, id := range voters {
		qs.CurrentVoters = append(qs.CurrentVoters, quorumVoter{id})
	}
	if len(voters) == 0 {
		qs.DataVersion = 1
	}
	return qs.write(dir)
}

// ReadObserverEpoch returns the last epoch that WriteObserverState wrote, or 0.
func ReadObserverEpoch(dir string) (protocol.ControllerEpoch, error) {
	qs, _, err := readQuorumState(dir)
	return qs.LeaderEpoch, err
}

// Election is the content of a quorum-state file that klamm or Apache Kafka wrote.
type Election struct {
	Leader protocol.NodeID // NoNode if unknown
	Epoch  protocol.ControllerEpoch
	Voted  protocol.NodeID   // in Epoch; klamm keeps its votes in its own store
	Voters []protocol.NodeID // nil in a dynamic quorum, whose voters are in the log
}

// ReadElection reads quorum-state. ok is false if the file does not exist.
func ReadElection(dir string) (e Election, ok bool, err error) {
	qs, ok, err := readQuorumState(dir)
	if err != nil || !ok {
		return Election{Leader: protocol.NoNode, Voted: protocol.NoNode}, false, err
	}
	e = Election{Leader: qs.LeaderID, Epoch: qs.LeaderEpoch, Voted: qs.VotedID}
	for _, v := range qs.CurrentVoters {
		e.Voters = append(e.Voters, v.ID)
	}
	return e, true, nil
}
