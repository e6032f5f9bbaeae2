package raftlog

import (
	"github.com/klamm/klamm/internal/logfile/quorumstate"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

func newQuorumState(leader protocol.NodeID, epoch protocol.ControllerEpoch, voters []Voter) quorumstate.State {
	var static []protocol.NodeID
	for _, v := range voters {
		if v.DirectoryID == protocol.ZeroUUID {
			static = append(static, v.ID)
		}
	}
	return quorumstate.New(leader, epoch, static)
}

// WriteObserverState writes the leader and epoch to the quorum-state of an observer that is not a
// Raft member. voters are those of a static quorum, or nil if the voters are in the log.
func WriteObserverState(dir string, leader protocol.NodeID, epoch protocol.ControllerEpoch, voters []protocol.NodeID) error {
	return quorumstate.New(leader, epoch, voters).Write(vfs.OS(), dir)
}

// ReadObserverEpoch returns the last epoch that WriteObserverState wrote, or 0.
func ReadObserverEpoch(dir string) (protocol.ControllerEpoch, error) {
	qs, _, err := quorumstate.Read(vfs.OS(), dir)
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
	qs, ok, err := quorumstate.Read(vfs.OS(), dir)
	if err != nil || !ok {
		return Election{Leader: protocol.NoNode, Voted: protocol.NoNode}, false, err
	}
	e = Election{Leader: qs.LeaderID, Epoch: qs.LeaderEpoch, Voted: qs.VotedID}
	for _, v := range qs.CurrentVoters {
		e.Voters = append(e.Voters, v.ID)
	}
	return e, true, nil
}
