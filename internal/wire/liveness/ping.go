package liveness

import (
	"encoding/binary"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

// The length of the tag's value says what the response to a ping carries:
//
//	0  nothing
//	1  the responder's disk is slow; only to or from a broker that does not know Writes
//	8  FencedAt
//	9  Writes: a zero byte, and then Longest and Waited as big-endian uint32 in milliseconds
//
// After Writes come the brokers that are behind in any of the responder's partitions, each as a big-endian int32.
const writesSize = 9

// writesVersion is the ClientSoftwareVersion of a ping whose sender reads Writes. The request's tag
// cannot say so, because releases up to 43c65d61 find the sender only in a value of four bytes.
const writesVersion = "2"

// NewPing returns a ping from a broker.
func NewPing(sender protocol.NodeID) *kmsg.ApiVersionsRequest {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "klamm", writesVersion
	SetSender(&req.UnknownTags, sender)
	return req
}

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

// Writes describes how slow a broker's disks have recently been.
type Writes struct {
	// Longest is the duration of the longest write.
	Longest time.Duration
	// Waited is the most time within 20 s for which any slow write was pending.
	Waited time.Duration
}

// Releases up to 43c65d61 exchange only whether a disk is slow.
const (
	// slowDiskFrom is the delay from which those releases call a disk slow.
	slowDiskFrom = 2 * time.Second
	// slowDiskDelay stands in for the delays of such a disk. It excuses a hang of two minutes, as in those releases.
	slowDiskDelay = time.Minute
)

// SetStatus puts the responder's writes, and the brokers that are behind in its partitions, into the response to a
// ping. A sender of an earlier release learns only whether the disk is slow.
func SetStatus(tags *kmsg.Tags, ping *kmsg.ApiVersionsRequest, w Writes, behind ...protocol.NodeID) {
	switch {
	case ping.ClientSoftwareVersion == writesVersion:
		b := make([]byte, 1, writesSize)
		for _, d := range []time.Duration{w.Longest, w.Waited} {
			b = binary.BigEndian.AppendUint32(b, uint32(min(d.Milliseconds(), math.MaxUint32)))
		}
		for _, id := range behind {
			b = binary.BigEndian.AppendUint32(b, uint32(id))
		}
		wire.Liveness.Set(tags, b)
	case max(w.Longest, w.Waited) >= slowDiskFrom:
		wire.Liveness.Set(tags, []byte{1})
	}
}

// WritesOf returns the writes of SetStatus, or the zero value.
func WritesOf(tags *kmsg.Tags) Writes {
	switch b := wire.Liveness.Value(tags); {
	case len(b) == 1:
		return Writes{Longest: slowDiskDelay, Waited: slowDiskDelay}
	case len(b) >= writesSize:
		return Writes{
			Longest: saturate.Millis(binary.BigEndian.Uint32(b[1:])),
			Waited:  saturate.Millis(binary.BigEndian.Uint32(b[5:])),
		}
	}
	return Writes{}
}

// BehindOf returns the brokers that SetStatus has named as behind.
func BehindOf(tags *kmsg.Tags) (behind []protocol.NodeID) {
	b := wire.Liveness.Value(tags)
	for b = b[min(len(b), writesSize):]; len(b) >= 4; b = b[4:] {
		behind = append(behind, protocol.NodeID(binary.BigEndian.Uint32(b)))
	}
	return behind
}
