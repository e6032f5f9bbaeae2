package backup

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/internal/request/calls"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

var stepCall = wire.Call[request, response]{Route: wire.BackupStep, ErrorField: func(r *response) *string { return &r.Error }}

type step string

// The package's documentation describes the steps.
const (
	stepPrepare step = "prepare"
	stepHold    step = "hold"
	stepOffsets step = "offsets"
	stepRecords step = "records"
	stepRelease step = "release"
	stepWrite   step = "write"
	stepCommit  step = "commit"
)

type request struct {
	Step step `json:"step"`
	// Coordinator and TimeMs identify the round.
	Coordinator protocol.NodeID `json:"coordinator"`
	TimeMs      int64           `json:"timeMs"`
	// Point is the previous point for stepPrepare, and the new one for stepCommit.
	Point point.ID `json:"point,omitzero"`

	// These are for stepPrepare.
	IntervalMs int64           `json:"intervalMs,omitempty"`
	Excluded   map[string]bool `json:"excluded,omitempty"` // by topic ID
	Lost       []point.Object  `json:"lost,omitempty"`
	// Thinned is set if older points are thinned out, so that the first of each hour and day should be compact.
	Thinned bool `json:"thinned,omitempty"`

	// RoundTripMs is the longest round trip of stepPrepare, for stepHold. Earlier releases send none.
	RoundTripMs uint32 `json:"roundTripMs,omitempty"`
}

type response struct {
	Error string `json:"error,omitempty"`

	// NowMs is the broker's clock at stepPrepare. Earlier releases send none.
	NowMs int64 `json:"nowMs,omitempty"`
	// TookMs is how long the broker has worked on stepPrepare, which is not part of the round trip.
	TookMs int64 `json:"tookMs,omitempty"`

	// These are for stepRelease. HoldError is why transactions may have been decided during the round.
	Led        []led   `json:"led,omitempty"`
	Committing []int64 `json:"committing,omitempty"`
	HoldError  string  `json:"holdError,omitempty"`

	// These are for stepWrite, which the coordinator repeats while the uploads are Running.
	Running bool `json:"running,omitempty"`
	// Results lack the partitions that are as in the previous point.
	Results []result `json:"results,omitempty"`
	// SettledMs is the earliest time of an object that the broker may add to a later point.
	SettledMs int64 `json:"settledMs,omitempty"`
}

// key names a partition.
type key struct {
	TopicID string `json:"topicId"`
	Index   int32  `json:"index"`
}

// led is a partition that a broker leads. Error is why its high watermark is unknown.
type led struct {
	key
	Epoch protocol.LeaderEpoch `json:"epoch"`
	Error string               `json:"error,omitempty"`
}

// result is the backup of a partition. With an Error, it is behind or nil.
type result struct {
	key
	Partition *point.Partition `json:"partition,omitempty"`
	Error     string           `json:"error,omitempty"`
	// LostRecords is set if the previous point has committed records that the log lacks.
	LostRecords bool `json:"lostRecords,omitempty"`
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// Handler serves the steps that the coordinator sends.
func (s *Service) Handler() calls.Handler {
	return calls.HandleLater(stepCall, func(ctx context.Context, _ *server.Request, in request) (response, error) {
		return s.handle(ctx, in)
	})
}

// Serve adds Handler to ListOffsets. It is the released method of broker.Backup.
func (s *Service) Serve(api server.API) server.API { return calls.Extend(api, s.Handler()) }

func (s *Service) send(ctx context.Context, link *peer.Link, in request) (out response, _ error) {
	if link.Broker == s.cfg.Node {
		return s.handle(ctx, in)
	}
	req := kmsg.NewPtrListOffsetsRequest()
	stepCall.Ask(req, in)
	resp, err := peer.Request[*kmsg.ListOffsetsResponse](ctx, link, req)
	if err != nil {
		return out, err
	}
	return stepCall.Read(resp)
}
