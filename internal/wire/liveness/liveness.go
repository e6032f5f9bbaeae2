// Package liveness has the tagged fields with which klamm nodes detect a silent broker
// before its session expires. Kafka and older releases skip them, and so keep their timeouts.
//
// Brokers ping each other with ApiVersions requests that have the tag. A broker that may be
// fenced early returns the tag. Each broker's heartbeats carry a Report of the peers that
// have stopped responding, and the active controller compares the reports. Its responses
// carry a Verdict while it keeps any broker out of its partitions.
package liveness

import (
	"encoding/binary"
	"encoding/json"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

const (
	// HeartbeatInterval is the longest pause between two heartbeats with a Report.
	HeartbeatInterval = 500 * time.Millisecond
	// DiskHangTimeout is well above what an append takes on a saturated disk.
	DiskHangTimeout = 5 * time.Second
	// MaxPeers is the number of brokers that each broker pings.
	MaxPeers = 5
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

// Peer is one incarnation of a broker.
type Peer struct {
	ID    protocol.NodeID
	Epoch protocol.BrokerEpoch
}

// Report is what a broker knows of failures. It is encoded big-endian:
//
//	uint32    DiskHang in milliseconds
//	per peer  int32 ID, int64 epoch; for Unreached its complement, which older controllers ignore
type Report struct {
	// DiskHang is how long one of the sender's writes has hung, or 0. Below DiskHangTimeout, that write is one of many.
	DiskHang time.Duration
	// Silent are the brokers that no longer respond to the sender's pings, and Unreached are the brokers
	// that have never responded. Together they are at most MaxPeers.
	Silent, Unreached []Peer
}

// Accused returns the peers that do not respond to the sender.
func (r Report) Accused() []Peer { return slices.Concat(r.Silent, r.Unreached) }

const hangBytes, peerBytes = 4, 12

// Tag adds the report to a BrokerHeartbeat request.
func (r Report) Tag(tags *kmsg.Tags) {
	b := binary.BigEndian.AppendUint32(nil, uint32(min(r.DiskHang.Milliseconds(), math.MaxUint32)))
	for i, p := range r.Accused() {
		if i >= len(r.Silent) {
			p.Epoch = ^p.Epoch
		}
		b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(b, uint32(p.ID)), uint64(p.Epoch))
	}
	wire.Liveness.Set(tags, b)
}

// ReportOf returns the report of a BrokerHeartbeat request, if it has a valid one.
func ReportOf(tags *kmsg.Tags) (Report, bool) {
	b := wire.Liveness.Value(tags)
	if len(b)%peerBytes != hangBytes || len(b) > hangBytes+MaxPeers*peerBytes {
		return Report{}, false
	}
	r := Report{DiskHang: time.Duration(binary.BigEndian.Uint32(b)) * time.Millisecond}
	for b = b[hangBytes:]; len(b) > 0; b = b[peerBytes:] {
		id, epoch := protocol.NodeID(binary.BigEndian.Uint32(b)), protocol.BrokerEpoch(binary.BigEndian.Uint64(b[4:]))
		if epoch < 0 {
			r.Unreached = append(r.Unreached, Peer{id, ^epoch})
		} else {
			r.Silent = append(r.Silent, Peer{id, epoch})
		}
	}
	return r, true
}

// Evictions names the brokers that stay out of every partition that can do without them.
type Evictions struct {
	Evicted []protocol.NodeID `json:"evicted"`
	// Unreachable are the evicted brokers that their peers cannot reach. Only the controller needs them.
	Unreachable []protocol.NodeID `json:"-"`
	// Following are the unreachable brokers that still fetch from their peers.
	Following []protocol.NodeID `json:"following,omitempty"`
}

// IsSecondCopy reports whether an evicted broker belongs in an ISR that has this many other members.
func (e Evictions) IsSecondCopy(id protocol.NodeID, others int) bool {
	return others < 2 && slices.Contains(e.Following, id)
}

// Excludes reports whether a broker stays out of an ISR that has its minimum with this many other members.
func (e Evictions) Excludes(id protocol.NodeID, others int) bool {
	return slices.Contains(e.Evicted, id) && !e.IsSecondCopy(id, others)
}

// Verdict is what the active controller has concluded from the reports. It is encoded as JSON.
type Verdict struct {
	Evictions
	// Cause is the evidence against the receiver, if it is evicted.
	Cause string `json:"cause,omitempty"`
	// IsReplaced is set if the receiver is evicted and leads no partition. Its own metadata may be older.
	IsReplaced bool `json:"replaced,omitempty"`
}

// Tag adds the verdict to a BrokerHeartbeat response.
func (v Verdict) Tag(tags *kmsg.Tags) {
	encoded, _ := json.Marshal(v) // It has only numbers and text.
	wire.Liveness.Set(tags, encoded)
}

// VerdictOf returns the verdict of a BrokerHeartbeat response. Without a valid verdict, no broker is evicted.
func VerdictOf(tags *kmsg.Tags) (v Verdict) {
	if encoded := wire.Liveness.Value(tags); len(encoded) == 0 || json.Unmarshal(encoded, &v) != nil {
		return Verdict{}
	}
	return v
}
