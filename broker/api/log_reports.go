package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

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

// WithLogReports extends DescribeLogDirs and AlterReplicaLogDirs among apis with the tagged
// fields of the klamm partition commands.
func WithLogReports(source lossSource, apis []server.API) []server.API {
	for i, api := range apis {
		if api.Key != int16(kmsg.DescribeLogDirs) && api.Key != int16(kmsg.AlterReplicaLogDirs) {
			continue
		}
		apis[i].Handle = func(ctx context.Context, req *server.Request) server.Answer {
			answer := api.Handle(ctx, req)
			switch resp := answer.Response.(type) {
			case *kmsg.DescribeLogDirsResponse:
				if query, ok := logreport.Get[logreport.Query](&req.Body.(*kmsg.DescribeLogDirsRequest).UnknownTags); ok {
					logreport.Put(&resp.UnknownTags, queryLogs(source, query))
				}
			case *kmsg.AlterReplicaLogDirsResponse:
				if release, ok := logreport.Get[logreport.Release](&req.Body.(*kmsg.AlterReplicaLogDirsRequest).UnknownTags); ok {
					logreport.Put(&resp.UnknownTags, releaseLosses(source, release))
				}
			}
			return answer
		}
	}
	return apis
}

func queryLogs(source lossSource, query logreport.Query) logreport.Result {
	if query.Replica != nil {
		return logreport.Result{Replica: source.DescribeReplica(*query.Replica)}
	}
	losses := source.Losses()
	listed := min(len(losses), logreport.MaxLosses)
	return logreport.Result{Losses: losses[:listed], Omitted: len(losses) - listed}
}

func releaseLosses(source lossSource, release logreport.Release) logreport.Result {
	released, err := source.ReleaseLosses(release.Paths[:min(len(release.Paths), logreport.MaxLosses)])
	result := logreport.Result{Losses: released}
	if err != nil {
		result.Error = err.Error()
	}
	return result
}
