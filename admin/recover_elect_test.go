package admin

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/protocol"
)

// fakeController decides each election with a function. leader is NoNode if the request names none.
type fakeController struct {
	decide   func(partition int32, leader protocol.NodeID) protocol.Error
	requests int
}

func (f *fakeController) Request(_ context.Context, request kmsg.Request) (kmsg.Response, error) {
	f.requests++
	req, resp := request.(*kmsg.ElectLeadersRequest), kmsg.NewPtrElectLeadersResponse()
	leader, _ := logreport.Chosen(req)
	for _, t := range req.Topics {
		result := kmsg.ElectLeadersResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			result.Partitions = append(result.Partitions, kmsg.ElectLeadersResponseTopicPartition{Partition: p, ErrorCode: int16(f.decide(p, leader))})
		}
		resp.Topics = append(resp.Topics, result)
	}
	return resp, nil
}

// plansFor returns a plan for each leader. Brokers 1 and 2 have the replicas, and run.
func plansFor(leaders ...int32) (plans []Recovery) {
	for i, leader := range leaders {
		plans = append(plans, Recovery{Topic: "t", Partition: int32(i), Leader: leader, Replicas: []ReplicaLog{{Broker: 1, Available: true}, {Broker: 2, Available: true}}})
	}
	return plans
}

func TestThousandsOfRecoveriesTakeFewRequests(t *testing.T) {
	leaders := make([]int32, 3*electionsPerRequest)
	for i := range leaders {
		leaders[i] = int32(1 + i%2)
	}
	elected := make(map[int32]protocol.NodeID)
	controller := &fakeController{decide: func(partition int32, leader protocol.NodeID) protocol.Error {
		elected[partition] = leader
		return protocol.None
	}}
	errs := recoveryElections{controller, time.Minute}.run(t.Context(), plansFor(leaders...))
	for i, leader := range leaders {
		if errs[i] != nil || elected[int32(i)] != protocol.NodeID(leader) {
			t.Fatalf("partition %d: got leader %d and error %v, want leader %d", i, elected[int32(i)], errs[i], leader)
		}
	}
	if controller.requests != 4 {
		t.Errorf("got %d requests, want two for each leader", controller.requests)
	}
}

func TestEachRecoveryHasItsOwnResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The reports of partitions 0 and 1 arrive one after the other, and that of partition 2 never.
		attempts, needed := map[int32]int{}, map[int32]int{0: reportAttempts, 1: 2*reportAttempts - 1, 2: 1000}
		controller := &fakeController{decide: func(partition int32, _ protocol.NodeID) protocol.Error {
			attempts[partition]++
			switch {
			case partition == 3:
				return protocol.ErrElectionNotNeeded
			case attempts[partition] < needed[partition]:
				return protocol.ErrEligibleLeadersNotAvailable
			}
			return protocol.None
		}}
		errs := recoveryElections{controller, time.Minute}.run(t.Context(), plansFor(1, 2, 1, 1, -1))
		for i, want := range []error{nil, nil, protocol.ErrEligibleLeadersNotAvailable, protocol.ErrElectionNotNeeded, errNoReplica} {
			if !errors.Is(errs[i], want) {
				t.Errorf("partition %d: got %v, want %v", i, errs[i], want)
			}
		}
		if attempts[3] != 1 || attempts[4] != 0 {
			t.Errorf("the attempts by partition are %v", attempts)
		}
	})
}

func TestKafkasControllerGetsOnlyTheElectionsThatItWouldDecideAsPlanned(t *testing.T) {
	var unclean []int32
	controller := &fakeController{decide: func(partition int32, leader protocol.NodeID) protocol.Error {
		if leader != protocol.NoNode {
			return protocol.ErrInvalidRequest
		}
		unclean = append(unclean, partition)
		return protocol.None
	}}
	errs := recoveryElections{controller, time.Minute}.run(t.Context(), plansFor(2, 1))
	if len(unclean) != 1 || unclean[0] != 1 || errs[1] != nil {
		t.Errorf("got unclean elections for %v, and the errors %v", unclean, errs)
	}
	if errs[0] == nil || !strings.Contains(errs[0].Error(), "would elect broker 1 instead of 2; stop broker 1") {
		t.Errorf("got %v for a leader that is not the first replica", errs[0])
	}
}
