package clusterstate

import (
	"encoding/binary"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// clockAllowance is how far a coordinator's clock may be ahead of the controller's. Kafka and earlier
// releases store no loss epoch, so only the time shows that their commits are from after an election.
const clockAllowance = time.Hour

// CommitAge says when a group stored a position. Its coordinator and a restore both lower a position
// from before an unclean election.
type CommitAge struct {
	// Epoch is a leader epoch that had begun by then. It proves nothing of later ones, because some
	// clients commit the same leader epoch for ever.
	Epoch protocol.LeaderEpoch
	// TimeMs is the coordinator's time, or 0 if it is unknown.
	TimeMs int64
	// Untagged is set if the record's version cannot have a loss epoch.
	Untagged bool
}

// Missed returns the elections that came after the commit. The first has the lowest offset.
func (a CommitAge) Missed(elections metadata.UncleanElections) metadata.UncleanElections {
	allowanceMs := clockAllowance.Milliseconds()
	if a.Untagged {
		allowanceMs = 0
	}
	elections = elections.After(a.Epoch)
	for len(elections) > 0 && a.TimeMs > elections[0].TimeMs+allowanceMs {
		elections = elections[1:]
	}
	return elections
}

// Lower returns the offset from which the group misses no record.
func (a CommitAge) Lower(offset int64, elections metadata.UncleanElections) int64 {
	if missed := a.Missed(elections); len(missed) > 0 {
		return min(offset, missed[0].From)
	}
	return offset
}

// SetLossEpoch stores in an offset's value the leader epoch of the last unclean election before it, unless that is 0.
func SetLossEpoch(value *kmsg.OffsetCommitValue, epoch protocol.LeaderEpoch) {
	if epoch > 0 {
		wire.LossEpoch.Set(&value.UnknownTags, binary.BigEndian.AppendUint32(nil, uint32(epoch)))
	}
}

// LossEpochOf returns what SetLossEpoch has stored, or 0.
func LossEpochOf(value *kmsg.OffsetCommitValue) protocol.LeaderEpoch {
	if field := wire.LossEpoch.Value(&value.UnknownTags); len(field) == 4 {
		return protocol.LeaderEpoch(binary.BigEndian.Uint32(field))
	}
	return 0
}
