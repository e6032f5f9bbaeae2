package api

import (
	"context"
	"errors"

	"github.com/klamm/klamm/broker/replica"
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

// replicaSource lists and gives up damaged records, and the losses of unclean elections.
type replicaSource interface {
	Damage() []logreport.Damage
	DiscardDamage(ctx context.Context, lost logreport.Damage) error
	ElectionLosses() []logreport.Loss
	AcknowledgeElections(ctx context.Context, paths []string) ([]logreport.Loss, error)
}

// transactionSource is optional, because released programs may implement replicaSource.
type transactionSource interface {
	IncludeTransactions(*logreport.Loss)
}

var (
	_ replicaSource     = (*replica.Manager)(nil)
	_ transactionSource = (*replica.Manager)(nil)
)

// LogReportHandlers serve the requests of the klamm partition commands. replicas may be nil.
func LogReportHandlers(losses lossSource, replicas replicaSource) []calls.Handler {
	h := logReports{losses, replicas}
	return []calls.Handler{calls.Handle(logreport.QueryCall, h.query), calls.HandleLater(logreport.ReleaseCall, h.release)}
}

// WithLogReports adds LogReportHandlers to DescribeLogDirs and AlterReplicaLogDirs among apis.
// They cover damage and unclean elections only if the source has those methods of *replica.Manager.
func WithLogReports(source lossSource, apis []server.API) []server.API {
	replicas, _ := source.(replicaSource)
	return calls.ExtendAll(apis, LogReportHandlers(source, replicas)...)
}

type logReports struct {
	losses   lossSource
	replicas replicaSource
}

func (h logReports) query(_ context.Context, _ *server.Request, query logreport.Query) (logreport.Result, error) {
	if query.Replica != nil {
		return logreport.Result{Replica: h.losses.DescribeReplica(*query.Replica)}, nil
	}
	if query.Damage && h.replicas != nil {
		return logreport.Result{Damage: h.replicas.Damage()}, nil
	}
	losses := h.losses.Losses()
	if h.replicas != nil {
		losses = append(h.replicas.ElectionLosses(), losses...)
	}
	first := min(max(query.Skip, 0), len(losses))
	end := min(first+logreport.MaxLosses, len(losses))
	result := logreport.Result{Losses: losses[first:end], Omitted: len(losses) - end}
	transactions, hasTransactions := h.replicas.(transactionSource)
	for i := range result.Losses {
		if loss := &result.Losses[i]; loss.LeaderEpoch > 0 && hasTransactions {
			transactions.IncludeTransactions(loss)
		}
	}
	if result.Omitted > 0 {
		result.Next = end
	}
	return result, nil
}

func (h logReports) release(ctx context.Context, _ *server.Request, release logreport.Release) (result logreport.Result, err error) {
	switch {
	case release.Discard == nil:
		result.Losses, err = h.releaseLosses(ctx, release.Paths[:min(len(release.Paths), logreport.MaxLosses)])
	case h.replicas == nil:
		err = errors.New("this broker cannot discard damaged records")
	default:
		err = h.replicas.DiscardDamage(ctx, *release.Discard)
	}
	return result, err
}

func (h logReports) releaseLosses(ctx context.Context, paths []string) ([]logreport.Loss, error) {
	released, err := h.losses.ReleaseLosses(paths)
	if h.replicas == nil {
		return released, err
	}
	elections, electionsErr := h.replicas.AcknowledgeElections(ctx, paths)
	return append(elections, released...), errors.Join(err, electionsErr)
}
