//go:build integration

package grouptest

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/protocol"
)

// Type is the type of a group, as it appears in the names of configs.
type Type string

// The types of group whose assignment the coordinator computes.
const (
	Consumer Type = "consumer"
	Share    Type = "share"
	Streams  Type = "streams"
)

// Types lists every Type.
var Types = []Type{Consumer, Share, Streams}

// Settings returns broker settings under which groups of every type rebalance without
// delay, followed by more. Kafka then computes each assignment within the heartbeat that
// needs it, so the same requests always write the same records.
func Settings(more ...string) []string {
	settings := []string{"group.initial.rebalance.delay.ms=0", "group.streams.initial.rebalance.delay.ms=0"}
	for _, t := range Types {
		for _, s := range []string{
			"min.heartbeat.interval.ms=100", "heartbeat.interval.ms=200", "min.session.timeout.ms=1000",
			"assignment.interval.ms=0", "assignor.offload.enable=false",
		} {
			settings = append(settings, fmt.Sprintf("group.%s.%s", t, s))
		}
	}
	return append(settings, more...)
}

// Coordinator returns the broker that coordinates a group.
func Coordinator(w *harness.World, group string) (broker int32) {
	w.T.Helper()
	w.Await("a coordinator of "+group, func() bool {
		resp, err := (&kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{group}}).RequestWith(w.Within(), w.Client)
		if err != nil || resp.Coordinators[0].ErrorCode != 0 {
			return false
		}
		broker = resp.Coordinators[0].NodeID
		return true
	})
	return broker
}

var coordinatorErrors = []protocol.Error{protocol.ErrNotCoordinator, protocol.ErrCoordinatorNotAvailable, protocol.ErrCoordinatorLoadInProgress}

// Ask sends a request to a group's coordinator, and returns the response with its error.
func Ask[R kmsg.Response](w *harness.World, group string, req kmsg.Request, code func(R) int16) (resp R, err error) {
	w.T.Helper()
	var last protocol.Error
	w.Await(fmt.Sprintf("the coordinator of %s to serve %s", group, kmsg.NameForKey(req.Key())), func() bool {
		got, err := w.Client.Broker(int(Coordinator(w, group))).Request(w.Within(), req)
		if err != nil {
			return false
		}
		resp = got.(R)
		last = protocol.Error(code(resp))
		return !slices.Contains(coordinatorErrors, last)
	})
	if last != protocol.None {
		return resp, last
	}
	return resp, nil
}

// Description is what the describe APIs of all types have in common.
type Description struct {
	State                  string
	Epoch, AssignmentEpoch int32
	Members                []string // sorted member IDs
}

// TryDescribe describes a group.
func TryDescribe(w *harness.World, t Type, group string) (d Description, err error) {
	w.T.Helper()
	groups := []string{group}
	switch t {
	case Consumer:
		_, err = Ask(w, group, &kmsg.ConsumerGroupDescribeRequest{Groups: groups}, func(r *kmsg.ConsumerGroupDescribeResponse) int16 {
			g := r.Groups[0]
			d = Description{State: g.State, Epoch: g.Epoch, AssignmentEpoch: g.AssignmentEpoch}
			for _, m := range g.Members {
				d.Members = append(d.Members, m.MemberID)
			}
			return g.ErrorCode
		})
	case Share:
		_, err = Ask(w, group, &kmsg.ShareGroupDescribeRequest{GroupIDs: groups}, func(r *kmsg.ShareGroupDescribeResponse) int16 {
			g := r.Groups[0]
			d = Description{State: g.GroupState, Epoch: g.GroupEpoch, AssignmentEpoch: g.AssignmentEpoch}
			for _, m := range g.Members {
				d.Members = append(d.Members, m.MemberID)
			}
			return g.ErrorCode
		})
	case Streams:
		_, err = Ask(w, group, &kmsg.StreamsGroupDescribeRequest{Groups: groups}, func(r *kmsg.StreamsGroupDescribeResponse) int16 {
			g := r.Groups[0]
			d = Description{State: g.State, Epoch: g.Epoch, AssignmentEpoch: g.AssignmentEpoch}
			for _, m := range g.Members {
				d.Members = append(d.Members, m.MemberID)
			}
			return g.ErrorCode
		})
	}
	slices.Sort(d.Members)
	return d, err
}

// Describe describes a group that exists.
func Describe(w *harness.World, t Type, group string) Description {
	w.T.Helper()
	d, err := TryDescribe(w, t, group)
	must(w, "describe "+group, err)
	return d
}

// TryDelete deletes a group of any type.
func TryDelete(w *harness.World, group string) error {
	w.T.Helper()
	_, err := Ask(w, group, &kmsg.DeleteGroupsRequest{Groups: []string{group}},
		func(r *kmsg.DeleteGroupsResponse) int16 { return r.Groups[0].ErrorCode })
	return err
}

// Delete deletes an empty group.
func Delete(w *harness.World, group string) {
	w.T.Helper()
	must(w, "delete "+group, TryDelete(w, group))
}

// Configure sets a group config, and waits until every broker has it.
func Configure(w *harness.World, group, key, value string) {
	w.T.Helper()
	resp := harness.Ask[*kmsg.IncrementalAlterConfigsResponse](w, &kmsg.IncrementalAlterConfigsRequest{
		Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group,
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}},
		}},
	})
	if r := resp.Resources[0]; r.ErrorCode != 0 {
		w.T.Fatalf("set %s=%s for %s: %v: %s", key, value, group, protocol.Error(r.ErrorCode), text(r.ErrorMessage))
	}
	describe := &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group, ConfigNames: []string{key},
	}}}
	for i := range w.Nodes {
		w.Await(fmt.Sprintf("broker %d to have %s=%s", i+1, key, value), func() bool {
			configs := harness.AskAt[*kmsg.DescribeConfigsResponse](w, int32(i+1), describe).Resources[0].Configs
			return len(configs) == 1 && text(configs[0].Value) == value
		})
	}
}

func topicName(w *harness.World, id [16]byte) (name string) {
	w.T.Helper()
	w.Await("the name of an assigned topic", func() bool {
		name = text(harness.Ask[*kmsg.MetadataResponse](w, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{TopicID: id}}}).Topics[0].Topic)
		return name != ""
	})
	return name
}

func must(w *harness.World, what string, err error) {
	w.T.Helper()
	if err != nil {
		w.T.Fatalf("%s: %v", what, err)
	}
}

func text(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

func nullable(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}
