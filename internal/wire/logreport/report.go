// Package logreport has the tagged fields with which brokers describe their logs. Kafka and
// older releases skip them.
//
// A broker's heartbeats carry a Report of the replicas that the controller must compare
// before it elects a leader, and the controller responds with an Ack. Administrators ask
// a broker for the same facts, and for its losses, with a Query (admin.go).
package logreport

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

// State is a set of facts about a log.
type State uint8

const (
	// Whole: the log has every record that it had when it was last in the ISR, and every
	// record that it has received since.
	Whole State = 1 << iota
	// Incomplete: the log was missing, or valid batches were cut off. A log that is neither
	// Whole nor Incomplete may have lost unsynced records.
	Incomplete
	// NewDirectory: the log is Incomplete because its log directory was replaced.
	NewDirectory
	// Damaged: some offsets cannot be read until they are repaired.
	Damaged
	// Offline: the broker cannot open the log, so its End is unknown.
	Offline
	// Rebooted: the log is not Whole, and its machine was rebooted or its volume has failed after a crash.
	Rebooted
	// OldCopy: the log is not Whole, and the broker has started from an old copy of its directories.
	OldCopy
	// NeverCreated: the log is Incomplete because it was missing, but the directories have lost no write
	// and no checkpoint names it. The broker has stopped before it learned of the partition.
	NeverCreated
)

// Has reports whether all of the given facts hold.
func (s State) Has(facts State) bool { return s&facts == facts }

// End is where the readable records of a log end.
type End struct {
	// LastEpoch is the leader epoch of the last record, or -1 if it is unknown.
	LastEpoch protocol.LeaderEpoch `json:"lastEpoch"`
	LEO       int64                `json:"logEndOffset"`
}

// Compare orders logs by completeness (KIP-966). A log that has restarted at its leader's
// log start offset knows no epoch, so only its offset counts.
func (e End) Compare(other End) int {
	if e.LastEpoch < 0 || other.LastEpoch < 0 {
		return cmp.Or(cmp.Compare(e.LEO, other.LEO), cmp.Compare(e.LastEpoch, other.LastEpoch))
	}
	return cmp.Or(cmp.Compare(e.LastEpoch, other.LastEpoch), cmp.Compare(e.LEO, other.LEO))
}

// Log describes one replica.
type Log struct {
	TopicID   protocol.UUID
	Partition int32
	// LeaderEpoch is the partition's epoch as the broker knows it. A log does not change
	// during an epoch without a leader, so End holds for as long as that epoch lasts.
	LeaderEpoch protocol.LeaderEpoch
	End
	// EpochStart is the offset of the first record of LastEpoch that the log still has.
	EpochStart int64
	// PreviousEpoch is the leader epoch of the record before EpochStart, or -1 if it is unknown.
	PreviousEpoch protocol.LeaderEpoch
	// HighWatermark may lag, most of all after a crash.
	HighWatermark int64
	// DamageEnd is the end of the last damaged range below LEO if that is above HighWatermark, or 0.
	DamageEnd int64
	// Reached is an offset above LEO that the log is known to have reached before, or 0.
	Reached   int64
	Directory protocol.UUID
	State     State
	// IsSameBoot is set for a log that is Rebooted only because of its volume. Earlier releases do not tell.
	IsSameBoot bool
}

// Compare orders replicas by their claim to lead: by End, and then an intact one first.
func (l Log) Compare(other Log) int {
	const defects = Incomplete | Damaged
	return cmp.Or(l.End.Compare(other.End), cmp.Compare(other.State&defects, l.State&defects))
}

// Overwrites reports whether l ends in a later epoch than other and lacks other's last record,
// so that one of the two must be truncated.
func (l Log) Overwrites(other Log) bool {
	if other.LastEpoch < 0 || l.LastEpoch <= other.LastEpoch {
		return false
	}
	skipsEpoch := l.PreviousEpoch >= 0 && l.PreviousEpoch < other.LastEpoch
	return l.EpochStart < other.LEO || skipsEpoch || (l.EpochStart == other.LEO && l.PreviousEpoch > other.LastEpoch)
}

// MayOverwrite is like Overwrites, but also holds if the reports cannot tell, because l has
// more than one epoch after other's last.
func (l Log) MayOverwrite(other Log) bool {
	return l.Overwrites(other) || (other.LastEpoch >= 0 && l.PreviousEpoch > other.LastEpoch)
}

// CanRepair reports whether l may have the last damaged records of another log.
func (l Log) CanRepair(damaged Log) bool {
	end := l.LEO
	if l.LastEpoch >= 0 && l.LastEpoch < damaged.LastEpoch {
		end = min(end, damaged.EpochStart) // it has other records from there on
	}
	return end >= damaged.DamageEnd
}

// MaxLogs limits a Report to about 360 KiB.
const MaxLogs = 5000

// Report lists a broker's replicas that have no leader, or that are incomplete while the
// metadata counts on them. It is encoded big-endian:
//
//	uint8    1 = Partial, 2 = Unfinished, 4 = all logs that are Rebooted have IsSameBoot
//	per log  topic ID, int32 partition, int32 leader epoch, int32 last epoch, int64 LEO,
//	         directory ID, uint8 state, int64 epoch start, int32 previous epoch,
//	         int64 high watermark
//
// DamageEnd and Reached are in fields of their own, which earlier releases skip. Each has an int32
// index and an int64 offset for every log in which it is set.
type Report struct {
	Logs []Log
	// Partial is set if further logs follow in the next heartbeats.
	Partial bool
	// Unfinished asks the controller to leave the broker fenced, because it has more to report
	// that must be known before it is elected.
	Unfinished bool
}

const (
	logBytes    = 16 + 4 + 4 + 4 + 8 + 16 + 1 + 8 + 4 + 8
	sparseBytes = 4 + 8
)

// sparseFields are the offsets that most logs lack.
var sparseFields = []struct {
	tag wire.Tag
	of  func(*Log) *int64
}{
	{wire.LogDamage, func(l *Log) *int64 { return &l.DamageEnd }},
	{wire.LogReached, func(l *Log) *int64 { return &l.Reached }},
}

// Tag adds the report to a BrokerHeartbeat request.
func (r Report) Tag(tags *kmsg.Tags) {
	b := make([]byte, 1, 1+len(r.Logs)*logBytes)
	if r.Partial {
		b[0] |= 1
	}
	if r.Unfinished {
		b[0] |= 2
	}
	hasNewBoot := slices.ContainsFunc(r.Logs, func(l Log) bool { return l.State.Has(Rebooted) && !l.IsSameBoot })
	if !hasNewBoot && slices.ContainsFunc(r.Logs, func(l Log) bool { return l.IsSameBoot }) {
		b[0] |= 4
	}
	for _, l := range r.Logs {
		b = append(b, l.TopicID[:]...)
		b = binary.BigEndian.AppendUint32(b, uint32(l.Partition))
		b = binary.BigEndian.AppendUint32(b, uint32(l.LeaderEpoch))
		b = binary.BigEndian.AppendUint32(b, uint32(l.LastEpoch))
		b = binary.BigEndian.AppendUint64(b, uint64(l.LEO))
		b = append(append(b, l.Directory[:]...), byte(l.State))
		b = binary.BigEndian.AppendUint64(b, uint64(l.EpochStart))
		b = binary.BigEndian.AppendUint32(b, uint32(l.PreviousEpoch))
		b = binary.BigEndian.AppendUint64(b, uint64(l.HighWatermark))
	}
	wire.LogReport.Set(tags, b)
	for _, field := range sparseFields {
		var entries []byte
		for i := range r.Logs {
			if offset := *field.of(&r.Logs[i]); offset > 0 {
				entries = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(entries, uint32(i)), uint64(offset))
			}
		}
		if entries != nil {
			field.tag.Set(tags, entries)
		}
	}
}

// ReportOf returns the report of a BrokerHeartbeat request, if it has a valid one.
func ReportOf(tags *kmsg.Tags) (Report, bool) {
	b := wire.LogReport.Value(tags)
	if len(b)%logBytes != 1 || len(b) > 1+MaxLogs*logBytes {
		return Report{}, false
	}
	r := Report{Partial: b[0]&1 != 0, Unfinished: b[0]&2 != 0}
	isSameBoot := b[0]&4 != 0
	for b = b[1:]; len(b) > 0; b = b[logBytes:] {
		r.Logs = append(r.Logs, Log{
			TopicID:       protocol.UUID(b),
			Partition:     int32(binary.BigEndian.Uint32(b[16:])),
			LeaderEpoch:   protocol.LeaderEpoch(binary.BigEndian.Uint32(b[20:])),
			End:           End{protocol.LeaderEpoch(binary.BigEndian.Uint32(b[24:])), int64(binary.BigEndian.Uint64(b[28:]))},
			Directory:     protocol.UUID(b[36:]),
			State:         State(b[52]),
			EpochStart:    int64(binary.BigEndian.Uint64(b[53:])),
			PreviousEpoch: protocol.LeaderEpoch(binary.BigEndian.Uint32(b[61:])),
			HighWatermark: int64(binary.BigEndian.Uint64(b[65:])),
			IsSameBoot:    isSameBoot && State(b[52]).Has(Rebooted),
		})
	}
	for _, field := range sparseFields {
		for b = field.tag.Value(tags); len(b) >= sparseBytes; b = b[sparseBytes:] {
			if i := binary.BigEndian.Uint32(b); i < uint32(len(r.Logs)) {
				*field.of(&r.Logs[i]) = max(int64(binary.BigEndian.Uint64(b[4:])), 0)
			}
		}
	}
	return r, true
}

// Ack says that the controller elects leaders by the reports.
//
//	int64  PreviousEpoch
//	uint8  1 = Served
type Ack struct {
	// PreviousEpoch is the epoch of the broker's last earlier registration that may have been
	// unfenced, or -1 if there was none or the controller does not know it.
	PreviousEpoch protocol.BrokerEpoch
	// Served is set if the controller has seen that registration unfenced.
	Served bool
}

// Tag adds the acknowledgement to a BrokerHeartbeat response.
func (a Ack) Tag(tags *kmsg.Tags) {
	var flags byte
	if a.Served {
		flags = 1
	}
	wire.LogReport.Set(tags, append(binary.BigEndian.AppendUint64(nil, uint64(a.PreviousEpoch)), flags))
}

// AckOf returns the acknowledgement of a BrokerHeartbeat response, if it has one.
func AckOf(tags *kmsg.Tags) (Ack, bool) {
	b := wire.LogReport.Value(tags)
	if len(b) != 9 {
		return Ack{PreviousEpoch: -1}, false
	}
	return Ack{protocol.BrokerEpoch(binary.BigEndian.Uint64(b)), b[8]&1 != 0}, true
}

// ElectChosen is the type of an ElectLeaders request that names the leader. Other controllers
// refuse the type, whereas they would ignore a tagged field and elect another replica.
const ElectChosen int8 = 100

// Choose makes req elect the given replica in those of its partitions that have no leader.
func Choose(req *kmsg.ElectLeadersRequest, leader protocol.NodeID) {
	req.ElectionType = ElectChosen
	wire.LogReport.Set(&req.UnknownTags, binary.BigEndian.AppendUint32(nil, uint32(leader)))
}

// Chosen returns the replica that Choose has named.
func Chosen(req *kmsg.ElectLeadersRequest) (protocol.NodeID, bool) {
	b := wire.LogReport.Value(&req.UnknownTags)
	if req.ElectionType != ElectChosen || len(b) != 4 {
		return protocol.NoNode, false
	}
	return protocol.NodeID(binary.BigEndian.Uint32(b)), true
}
