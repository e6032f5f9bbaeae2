// Package liveness has the tagged fields with which klamm nodes detect a silent broker
// before its session expires. Kafka and older releases skip them, and so keep their timeouts.
//
// Brokers ping each other with ApiVersions requests that have the tag. A broker that may be
// fenced early returns the tag. Each broker's heartbeats carry a Report of the peers that
// have stopped responding, and the active controller compares the reports. Its responses
// carry a Verdict while it keeps any broker out of its partitions. Heartbeats also carry the
// Backlogs of the sender's partitions, by which the controller chooses a successor.
package liveness

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/saturate"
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

// RingDistance orders the brokers on a ring. Each broker pings the MaxPeers unfenced brokers at the shortest distance
// from it. The ring is in hash order, because brokers with adjacent IDs often fail together.
func RingDistance(from, to protocol.NodeID) uint32 { return uint32(to-from) * 2654435761 } // Knuth's hash

// Pingers returns the brokers that ping a broker, sorted by ID. It reorders the slice of the other unfenced brokers.
func Pingers(target protocol.NodeID, others []protocol.NodeID) []protocol.NodeID {
	slices.SortFunc(others, func(a, b protocol.NodeID) int { return cmp.Compare(RingDistance(a, target), RingDistance(b, target)) })
	pingers := others[:min(len(others), MaxPeers)]
	slices.Sort(pingers)
	return pingers
}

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
	r := Report{DiskHang: saturate.Millis(binary.BigEndian.Uint32(b))}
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
