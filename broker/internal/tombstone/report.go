package tombstone

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

// wire.Compaction is the tagged field of a ListOffsets partition in which replicas exchange
// a Report. Kafka and earlier releases skip it (KIP-482).
//
//	 0 topic ID         16 bytes
//	16 partition epoch  int32
//	20 offset           int64
const reportBytes = 28

// Report is the content of wire.Compaction.
type Report struct {
	TopicID protocol.UUID
	Epoch   protocol.PartitionEpoch
	// Offset is, in a request, how far the receiver should compact. In a response, it is how far the
	// receiver has compacted.
	Offset int64
}

// AddTo adds the report to the tagged fields of a partition.
func (r Report) AddTo(tags *kmsg.Tags) {
	b := binary.BigEndian.AppendUint32(r.TopicID[:], uint32(r.Epoch))
	wire.Compaction.Set(tags, binary.BigEndian.AppendUint64(b, uint64(r.Offset)))
}

// ReportOf returns the report among the tagged fields of a partition, if there is a valid one.
func ReportOf(tags *kmsg.Tags) (r Report, ok bool) {
	b := wire.Compaction.Value(tags)
	if len(b) != reportBytes {
		return Report{}, false
	}
	return Report{
		TopicID: protocol.UUID(b),
		Epoch:   protocol.PartitionEpoch(binary.BigEndian.Uint32(b[16:])),
		Offset:  int64(binary.BigEndian.Uint64(b[20:])),
	}, true
}
