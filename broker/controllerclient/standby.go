package controllerclient

import (
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// notController reports whether a response says that its node is not the active controller. The client
// stays with a controller whose response it accepts.
func notController(resp kmsg.Response) bool {
	if code, ok := raftErrorCode(resp); ok {
		return protocol.Error(code) == protocol.ErrNotLeaderForPartition || protocol.Error(code) == protocol.ErrNotController
	}
	return protocol.Error(errorCode(resp)) == protocol.ErrNotController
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

// errorCode returns the error of a whole response, or else that of its first entry. It finds them by
// the name that kmsg gives these fields, so that a new kind of request needs no change here.
func errorCode(resp kmsg.Response) int16 {
	whole := reflect.ValueOf(resp).Elem()
	if code := whole.FieldByName("ErrorCode"); code.IsValid() {
		return int16(code.Int())
	}
	for _, field := range whole.Fields() {
		if field.Kind() != reflect.Slice || field.Len() == 0 || field.Index(0).Kind() != reflect.Struct {
			continue
		}
		if code := field.Index(0).FieldByName("ErrorCode"); code.IsValid() {
			return int16(code.Int())
		}
	}
	return 0
}
