package admin

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/protocol"
)

func TestCommonEnd(t *testing.T) {
	// log takes the log end offset, and then each epoch with its first offset.
	log := func(end int64, epochs ...int64) ReplicaLog {
		r := ReplicaLog{LogEndOffset: end}
		for i := 0; i < len(epochs); i += 2 {
			r.epochs = append(r.epochs, logreport.EpochStart{Epoch: protocol.LeaderEpoch(epochs[i]), Offset: epochs[i+1]})
		}
		return r
	}
	for _, c := range []struct {
		name string
		a, b ReplicaLog
		want int64
	}{
		{"a prefix", log(10, 0, 0), log(20, 0, 0, 2, 15), 10},
		{"a longer tail of an earlier epoch", log(30, 0, 0), log(20, 0, 0, 2, 15), 15},
		{"each with an epoch of its own", log(30, 0, 0, 1, 12), log(20, 0, 0, 2, 15), 12},
		{"nothing in common", log(30, 1, 0), log(20, 2, 0), 0},
		{"an empty log", log(30, 0, 0), log(0), 0},
	} {
		if ab, ba := commonEnd(c.a, c.b), commonEnd(c.b, c.a); ab != c.want || ba != c.want {
			t.Errorf("%s: got %d and %d, want %d", c.name, ab, ba, c.want)
		}
	}
}

func TestRecoveryDoesNotProposeToOverwriteACompleteReplica(t *testing.T) {
	replica := func(id int32, standing logreport.Standing, epochs ...logreport.EpochStart) ReplicaLog {
		r := logreport.Replica{End: logreport.End{LastEpoch: epochs[len(epochs)-1].Epoch, LEO: 12}, Standing: standing, State: logreport.Whole, Epochs: epochs}
		return ReplicaLog{Broker: id, Available: true, LogEndOffset: r.LEO, log: r.Claim(), epochs: epochs}
	}
	for named, want := range map[int32]int32{-1: 2, 3: 3} {
		plan := Recovery{Replicas: []ReplicaLog{
			{Broker: 1},
			replica(2, logreport.Standing{Rank: 1, Complete: true}, logreport.EpochStart{Epoch: 3}),
			replica(3, logreport.Standing{Rank: 2}, logreport.EpochStart{Epoch: 3}, logreport.EpochStart{Epoch: 4, Offset: 7}),
		}}
		if err := plan.choose(named); err != nil || plan.Leader != want {
			t.Errorf("with --leader %d: got leader %d and error %v, want leader %d", named, plan.Leader, err, want)
		}
	}
}

func TestABrokerThatDoesNotRespondIsNotAskedAboutEachReplica(t *testing.T) {
	for _, c := range []struct {
		failure   error
		mostAsked int32
		refused   bool
	}{
		{context.DeadlineExceeded, queriesPerBroker, false},
		{protocol.ErrClusterAuthorizationFailed, queriesPerBroker, true},
		{protocol.ErrUnknownTopicOrPartition, 1000, false},
	} {
		var plans []Recovery
		for i := range int32(1000) {
			plans = append(plans, newRecovery("t", kmsg.MetadataResponseTopicPartition{Partition: i, Replicas: []int32{1, 2}}))
		}
		var asked atomic.Int32
		err := describeReplicasOf(t.Context(), 2, plans, func(context.Context, protocol.TopicPartition, *ReplicaLog) error {
			asked.Add(1)
			return c.failure
		})
		if got := asked.Load(); got > c.mostAsked || c.mostAsked == 1000 && got != 1000 || (err != nil) != c.refused {
			t.Errorf("after %v: %d queries, and the error %v", c.failure, got, err)
		}
		if err := checkAllResponded(plans); (err != nil) != errors.Is(c.failure, context.DeadlineExceeded) {
			t.Errorf("after %v: the check for a broker without a response returned %v", c.failure, err)
		}
		last := plans[999].Replicas
		if !c.refused && (last[0].State != "broker is not running" || last[1].State != "broker does not respond: "+c.failure.Error()) {
			t.Errorf("after %v: the last replicas are %+v", c.failure, last)
		}
	}
}
