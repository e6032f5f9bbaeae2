package controller

import (
	"time"

	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// FirstEntry returns the function for raftlog.Config.FirstEntry. It builds the LeaderChange record
// that opens each epoch of a KRaft log. Raft does not expose who voted, so only the leader is
// listed as granting.
//
// dynamic is nil for a static quorum. Otherwise it returns the control records for the quorum's
// first epoch, and none in later epochs.
func FirstEntry(
	own protocol.NodeID, voters []protocol.NodeID, dynamic func() []record.Control,
) func(epoch protocol.ControllerEpoch) []byte {
	return func(epoch protocol.ControllerEpoch) []byte {
		records := []record.Control{&record.LeaderChange{
			LeaderID: own, Voters: voters, GrantingVoters: []protocol.NodeID{own},
		}}
		if dynamic != nil {
			records = append(records, dynamic()...)
		}
		return record.EncodeControlBatch(records, 0, epoch, time.Now().UnixMilli())
	}
}
