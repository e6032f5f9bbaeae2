package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/replica"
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

// damageSource is a lossSource that can also list and give up damaged records.
type damageSource interface {
	Damage() []logreport.Damage
	DiscardDamage(ctx context.Context, lost logreport.Damage) error
}

var _ damageSource = (*replica.Manager)(nil)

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
				release, ok := logreport.Get[logreport.Release](&req.Body.(*kmsg.AlterReplicaLogDirsRequest).UnknownTags)
				damage, repairs := source.(damageSource)
				switch {
				case ok && repairs && release.Discard != nil:
					return discardDamage(damage, *release.Discard, resp)
				case ok:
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
	if damage, ok := source.(damageSource); ok && query.Damage {
		return logreport.Result{Damage: damage.Damage()}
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

func discardDamage(source damageSource, lost logreport.Damage, resp *kmsg.AlterReplicaLogDirsResponse) server.Answer {
	return respondLater(func(ctx context.Context) kmsg.Response {
		var result logreport.Result
		if err := source.DiscardDamage(ctx, lost); err != nil {
			result.Error = err.Error()
			// The audit log takes the outcome from Kafka's fields.
			failed := []kmsg.AlterReplicaLogDirsResponseTopicPartition{{Partition: lost.Partition, ErrorCode: int16(protocol.ErrKafkaStorageError)}}
			resp.Topics = append(resp.Topics, kmsg.AlterReplicaLogDirsResponseTopic{Topic: lost.Topic, Partitions: failed})
		}
		logreport.Put(&resp.UnknownTags, result)
		return resp
	})
}
