package liveness

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

// MarkPing marks an ApiVersions request or response as a ping.
func MarkPing(tags *kmsg.Tags) { wire.Liveness.Set(tags, []byte{}) }

// IsPing reports whether an ApiVersions request or response is a ping.
func IsPing(tags *kmsg.Tags) bool {
	return wire.Liveness.In(tags)
}

// SetSender marks a request as a ping from a broker. The value is a big-endian int32.
func SetSender(tags *kmsg.Tags, id protocol.NodeID) {
	wire.Liveness.Set(tags, binary.BigEndian.AppendUint32(nil, uint32(id)))
}

// Sender returns the broker that sent a ping, or NoNode.
func Sender(tags *kmsg.Tags) protocol.NodeID {
	if b := wire.Liveness.Value(tags); len(b) == 4 {
		return protocol.NodeID(binary.BigEndian.Uint32(b))
	}
	return protocol.NoNode
}

// SetFencedAt marks the response to a ping whose sender is fenced in the metadata at offset. The
// value is a big-endian int64.
func SetFencedAt(tags *kmsg.Tags, offset int64) {
	wire.Liveness.Set(tags, binary.BigEndian.AppendUint64(nil, uint64(offset)))
}

// FencedAt returns the offset of SetFencedAt, or 0.
func FencedAt(tags *kmsg.Tags) int64 {
	if b := wire.Liveness.Value(tags); len(b) == 8 {
		return int64(binary.BigEndian.Uint64(b))
	}
	return 0
}

// MarkSlowDisk marks the response to a ping from a broker whose own writes are slow. The value is one byte.
func MarkSlowDisk(tags *kmsg.Tags) { wire.Liveness.Set(tags, []byte{1}) }

// HasSlowDisk reports whether a response has the mark of MarkSlowDisk.
func HasSlowDisk(tags *kmsg.Tags) bool { return len(wire.Liveness.Value(tags)) == 1 }
