package controllerclient

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

// notController reports whether a response says that its node is not the active controller. The client
// stays with a controller whose response it accepts.
func notController(resp kmsg.Response) bool {
	if code, ok := raftErrorCode(resp); ok {
		return protocol.Error(code) == protocol.ErrNotLeaderForPartition || protocol.Error(code) == protocol.ErrNotController
	}
	return protocol.Error(wire.FirstErrorCode(resp)) == protocol.ErrNotController
}

// raftErrorCode returns the error of a response from the Raft layer, which calls the active
// controller the leader of the metadata partition.
func raftErrorCode(resp kmsg.Response) (code int16, ok bool) {
	switch r := resp.(type) {
	case *kmsg.DescribeQuorumResponse:
		if len(r.Topics) > 0 && len(r.Topics[0].Partitions) > 0 {
			return r.Topics[0].Partitions[0].ErrorCode, true
		}
		return r.ErrorCode, true
	case *kmsg.AddRaftVoterResponse:
		return r.ErrorCode, true
	case *kmsg.RemoveRaftVoterResponse:
		return r.ErrorCode, true
	case *kmsg.UpdateRaftVoterResponse:
		return r.ErrorCode, true
	}
	return 0, false
}
