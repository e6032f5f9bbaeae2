package api

import (
	"context"
	"errors"

	"github.com/klamm/klamm/internal/request/calls"
	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// lossSource describes this broker's replicas and losses. *replica.Manager implements it.
type lossSource interface {
	DescribeReplica(tp protocol.TopicPartition) *logreport.Replica
	Losses() []logreport.Loss
	ReleaseLosses(paths []string) ([]logreport.Loss, error)
}

// damageSource lists and gives up damaged records. *replica.Manager implements it.
type damageSource interface {
	Damage() []logreport.Damage
	DiscardDamage(ctx context.Context, lost logreport.Damage) error
}

// LogReportHandlers serve the requests of the klamm partition commands. damage may be nil.
func LogReportHandlers(losses lossSource, damage damageSource) []calls.Handler {
	h := logReports{losses, damage}
	return []calls.Handler{calls.Handle(logreport.QueryCall, h.query), calls.HandleLater(logreport.ReleaseCall, h.release)}
}

// WithLogReports adds LogReportHandlers to DescribeLogDirs and AlterReplicaLogDirs among apis.
// They neither list nor discard damage.
func WithLogReports(source lossSource, apis []server.API) []server.API {
	return calls.ExtendAll(apis, LogReportHandlers(source, nil)...)
}

type logReports struct {
	losses lossSource
	damage damageSource
}

func (h logReports) query(_ context.Context, _ *server.Request, query logreport.Query) (logreport.Result, error) {
	if query.Replica != nil {
		return logreport.Result{Replica: h.losses.DescribeReplica(*query.Replica)}, nil
	}
	if query.Damage && h.damage != nil {
		return logreport.Result{Damage: h.damage.Damage()}, nil
	}
	losses := h.losses.Losses()
	listed := min(len(losses), logreport.MaxLosses)
	return logreport.Result{Losses: losses[:listed], Omitted: len(losses) - listed}, nil
}

func (h logReports) release(ctx context.Context, _ *server.Request, release logreport.Release) (result logreport.Result, err error) {
	switch {
	case release.Discard == nil:
		result.Losses, err = h.losses.ReleaseLosses(release.Paths[:min(len(release.Paths), logreport.MaxLosses)])
	case h.damage == nil:
		err = errors.New("this broker cannot discard damaged records")
	default:
		err = h.damage.DiscardDamage(ctx, *release.Discard)
	}
	return result, err
}
