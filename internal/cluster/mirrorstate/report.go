package mirrorstate

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

// ReportCall asks a broker for its Report.
var ReportCall = wire.Call[wire.Empty, Report]{Route: wire.DescribeMirrors}

// Report is what one broker knows of the mirrors.
type Report struct {
	Broker int32 `json:"broker"`
	// Offset is that of the metadata which the broker has applied.
	Offset int64 `json:"offset"`
	// NowMs is the broker's clock, to which the times below refer.
	NowMs   int64          `json:"nowMs"`
	Mirrors []MirrorReport `json:"mirrors"`
}

// MirrorReport describes a mirror.
type MirrorReport struct {
	Definition
	// Error says why this broker cannot use the source.
	Error string `json:"error,omitempty"`
	// BytesPerSecond is what this broker has lately copied.
	BytesPerSecond int64 `json:"bytesPerSecond"`
	// Members are all topics of the mirror that the principal may describe. HiddenTopics counts the others.
	Members      []TopicReport `json:"members"`
	HiddenTopics int           `json:"hiddenTopics,omitempty"`
	// KnownProblems are those that the mirror found when it last saw its source.
	KnownProblems []string `json:"knownProblems,omitempty"`
	// Deleted are the topics that were promoted and then deleted here. Recopies are those that have a Recopy.
	Deleted  []string `json:"deleted,omitempty"`
	Recopies []string `json:"recopies,omitempty"`
	// Sync is set by the one broker that creates the topics and copies the configs and the group offsets.
	Sync *SyncReport `json:"sync,omitempty"`
}

// SyncReport describes the periodic work for a whole mirror.
type SyncReport struct {
	// TopicsMs is when the last successful pass over the source's topics and configs began, or 0.
	TopicsMs int64 `json:"topicsMs"`
	// Conflicts are topics that match the pattern, but whose names other topics have here. At most 100 are listed.
	Conflicts []string `json:"conflicts,omitempty"`
	// OffsetsMs is when the last complete round of group offsets began, or 0. Every offset that was
	// committed on the source before then is copied, except in stopped partitions and in topics that have not caught up.
	OffsetsMs int64 `json:"offsetsMs"`
	// Waiting says what delays the current round, such as an open transaction.
	Waiting string `json:"waiting,omitempty"`
	// Error is the first problem, such as why the last pass has failed. Commands of release bfd54c24 show only this one.
	Error string `json:"error,omitempty"`
	// LateWrites names the records and topics that only the source has after a promotion. At most 100 are listed.
	LateWrites []string `json:"lateWrites,omitempty"`
	// Problems are those after Error.
	Problems []string `json:"problems,omitempty"`
}

// TopicReport describes a mirrored topic.
type TopicReport struct {
	Topic
	Name          string `json:"name"`
	ID            string `json:"id"`
	NumPartitions int    `json:"numPartitions"`
	// Notes are those of all partitions.
	Notes []NoteChange `json:"notes,omitempty"`
	// Partitions are those that this broker leads.
	Partitions []Partition `json:"partitions,omitempty"`
}

// Partition is the leader's view of a mirrored partition.
type Partition struct {
	Partition   int32 `json:"partition"`
	LeaderEpoch int32 `json:"leaderEpoch"`

	LogStartOffset   int64 `json:"start"`
	LogEndOffset     int64 `json:"end"`
	LastStableOffset int64 `json:"stable"`

	// Checked is set while the leader fetches from the source, and has found its last records there unchanged.
	// Otherwise the lag is unknown.
	Checked bool `json:"checked,omitempty"`
	// SourceEnd is the source's high watermark when this leader last saw it, or -1.
	SourceEnd int64 `json:"sourceEnd"`
	// BehindMs is the time since the partition last had all of the source's records, or -1 if this leader has never seen that.
	BehindMs int64 `json:"behindMs"`
	// OpenTransactions counts the transactions without a marker.
	OpenTransactions int `json:"open,omitempty"`
	// Settled is set in any state but Mirroring, once the leader has done what the state asks for. In Paused and Closing, all
	// in-sync replicas then have the whole log, and nothing more is appended before the next state.
	Settled bool `json:"settled,omitempty"`
	// Error says why the partition makes no progress.
	Error string `json:"error,omitempty"`
}

// ErrNoReport means that a broker is Kafka's, is of an earlier release, or lacks klamm.mirror.sources.dir.
var ErrNoReport = errors.New("the broker does not support mirrors; it needs this release of klamm and klamm.mirror.sources.dir")

// Ask sends one of the calls of mirrors, which DescribeLogDirs carries.
func Ask[In, Out any](ctx context.Context, broker kmsg.Requestor, call wire.Call[In, Out], in In) (none Out, _ error) {
	req := kmsg.NewPtrDescribeLogDirsRequest()
	req.Topics = []kmsg.DescribeLogDirsRequestTopic{} // nil would list all replicas
	call.Ask(req, in)
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return none, err
	}
	if code := protocol.Error(resp.ErrorCode); code != protocol.None {
		return none, code
	}
	return call.Read(resp)
}

// AskReport asks one broker for its report.
func AskReport(ctx context.Context, broker kmsg.Requestor) (Report, error) {
	report, err := Ask(ctx, broker, ReportCall, wire.Empty{})
	if errors.Is(err, wire.ErrNoResponse) {
		err = ErrNoReport
	}
	return report, err
}
