package logreport

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

// Election is what a broker knows of an unclean election. In AlterPartition, it completes the
// controller's record. In ReadShareGroupState, it informs a coordinator whose metadata may be older.
// A field has one or more, each encoded big-endian:
//
//	int32  LeaderEpoch
//	int64  From
//	uint8  1 = Acknowledged
type Election struct {
	LeaderEpoch protocol.LeaderEpoch
	// From is the first offset of that epoch, or -1 if it is unknown.
	From         int64
	Acknowledged bool
}

const (
	electionBytes = 4 + 8 + 1
	// maxElections limits a field. The metadata has fewer for each partition.
	maxElections = 64
)

// TagElections adds elections, if there are any, to a partition of a request.
func TagElections(tags *kmsg.Tags, elections []Election) {
	var b []byte
	for _, e := range elections {
		var flags byte
		if e.Acknowledged {
			flags = 1
		}
		b = binary.BigEndian.AppendUint32(b, uint32(e.LeaderEpoch))
		b = append(binary.BigEndian.AppendUint64(b, uint64(e.From)), flags)
	}
	if b != nil {
		wire.Election.Set(tags, b)
	}
}

// ElectionsOf returns the elections in a partition of a request, or nil if it has no valid field.
func ElectionsOf(tags *kmsg.Tags) (elections []Election) {
	b := wire.Election.Value(tags)
	if len(b)%electionBytes != 0 || len(b) > maxElections*electionBytes {
		return nil
	}
	for ; len(b) > 0; b = b[electionBytes:] {
		elections = append(elections, Election{
			LeaderEpoch:  protocol.LeaderEpoch(binary.BigEndian.Uint32(b)),
			From:         max(int64(binary.BigEndian.Uint64(b[4:])), -1),
			Acknowledged: b[12]&1 != 0,
		})
	}
	return elections
}
