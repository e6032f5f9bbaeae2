package api

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/datatest"
	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// cutOff gives the coordinator an in-sync follower that never fetches, as one that has replaced it.
func (w *groupWorld) cutOff() {
	w.T.Helper()
	change := record.NewPartitionChange(datatest.TopicID(protocol.OffsetsTopic, 1), 0)
	change.Replicas, change.ISR, change.Directories = []protocol.NodeID{1, 2}, []protocol.NodeID{1, 2}, make([]protocol.UUID, 2)
	delta := imagetest.Delta(w.T, w.Image(), change)
	w.Apply(change)
	w.shards.Apply(delta, w.Image())
}

func TestReplacedCoordinatorRepliesNothingFromMemory(t *testing.T) {
	const never = "unknown to this coordinator"
	classic := func(w *groupWorld, member string) int16 {
		return w.do(&kmsg.HeartbeatRequest{Version: 3, Group: "g", MemberID: member, InstanceID: new("pod"), Generation: 1}).(*kmsg.HeartbeatResponse).ErrorCode
	}
	consumer := func(w *groupWorld, epoch int32) int16 {
		req := &kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: "modern", MemberID: "m", MemberEpoch: epoch, RebalanceTimeoutMillis: -1}
		return w.do(req).(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode
	}
	type members struct {
		classic string
		epoch   int32
	}
	requests := map[string]func(*groupWorld, members) int16{
		"OffsetFetch": func(w *groupWorld, _ members) int16 {
			return w.do(&kmsg.OffsetFetchRequest{Version: 7, Group: never, RequireStable: true}).(*kmsg.OffsetFetchResponse).ErrorCode
		},
		"OffsetCommit of a successor's member": func(w *groupWorld, _ members) int16 {
			return w.do(&kmsg.OffsetCommitRequest{Version: 7, Group: "g", MemberID: never, InstanceID: new("pod"), Generation: 1, Topics: []kmsg.OffsetCommitRequestTopic{
				{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{}}},
			}}).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
		},
		"OffsetDelete without an offset": func(w *groupWorld, _ members) int16 {
			return w.do(&kmsg.OffsetDeleteRequest{Group: "modern", Topics: []kmsg.OffsetDeleteRequestTopic{
				{Topic: "t", Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{}}},
			}}).(*kmsg.OffsetDeleteResponse).ErrorCode
		},
		"Heartbeat of a successor's member": func(w *groupWorld, _ members) int16 { return classic(w, never) },
		"Heartbeat of the replaced member": func(w *groupWorld, m members) int16 {
			time.Sleep(6 * time.Second)
			return classic(w, m.classic)
		},
		"ConsumerGroupHeartbeat in a later epoch": func(w *groupWorld, m members) int16 { return consumer(w, m.epoch+1) },
		"ConsumerGroupHeartbeat in the old epoch": func(w *groupWorld, m members) int16 {
			time.Sleep(6 * time.Second)
			return consumer(w, m.epoch)
		},
		"JoinGroup of a successor's member": func(w *groupWorld, _ members) int16 {
			return w.do(w.joinRequest(5, never)).(*kmsg.JoinGroupResponse).ErrorCode
		},
		"SyncGroup": func(w *groupWorld, m members) int16 {
			return w.do(&kmsg.SyncGroupRequest{Group: "g", MemberID: m.classic, Generation: 1}).(*kmsg.SyncGroupResponse).ErrorCode
		},
		"LeaveGroup": func(w *groupWorld, _ members) int16 {
			return w.do(&kmsg.LeaveGroupRequest{Group: "g", MemberID: never}).(*kmsg.LeaveGroupResponse).ErrorCode
		},
		"ListGroups that asks for proof": func(w *groupWorld, _ members) int16 {
			req := &kmsg.ListGroupsRequest{Version: 5}
			wire.Proof.Set(&req.UnknownTags, nil)
			return w.do(req).(*kmsg.ListGroupsResponse).ErrorCode
		},
		"DeleteGroups": func(w *groupWorld, _ members) int16 {
			return w.do(&kmsg.DeleteGroupsRequest{Groups: []string{never}}).(*kmsg.DeleteGroupsResponse).Groups[0].ErrorCode
		},
	}
	for name, request := range requests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, end := newGroupWorld(t)
				defer end()
				w.Apply(&record.FeatureLevel{Name: feature.Group, Level: 1})
				w.Topic("t", 1, 1)
				w.coordinate(1)
				synctest.Wait()
				join := w.joinRequest(5, "")
				join.InstanceID = new("pod")
				m := members{classic: w.do(join).(*kmsg.JoinGroupResponse).MemberID}
				w.do(&kmsg.SyncGroupRequest{Group: "g", MemberID: m.classic, Generation: 1})
				m.epoch = w.do(&kmsg.ConsumerGroupHeartbeatRequest{
					Version: 1, Group: "modern", MemberID: "m", RebalanceTimeoutMillis: 60_000,
					SubscribedTopicNames: []string{"other"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
				}).(*kmsg.ConsumerGroupHeartbeatResponse).MemberEpoch

				w.cutOff()
				if a, b := classic(w, m.classic), consumer(w, m.epoch); a != 0 || b != 0 {
					t.Fatalf("heartbeats just after a commit have the error codes %d and %d, want no wait for the follower", a, b)
				}
				if got := protocol.Error(request(w, m)); got != protocol.ErrCoordinatorNotAvailable {
					t.Errorf("got %v, want COORDINATOR_NOT_AVAILABLE", got)
				}
			})
		})
	}
}

func TestGroupsAreListedAndDescribedWhileNothingCommits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, end := newGroupWorld(t)
		defer end()
		w.Apply(&record.FeatureLevel{Name: feature.Group, Level: 1})
		w.coordinate(1)
		synctest.Wait()
		join := func(member string) int16 {
			return w.do(&kmsg.ConsumerGroupHeartbeatRequest{
				Version: 1, Group: "g", MemberID: member, RebalanceTimeoutMillis: 60_000,
				SubscribedTopicNames: []string{"t"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
			}).(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode
		}
		join("first")
		w.cutOff()
		if join("second") == 0 {
			t.Fatal("a write was committed without the follower")
		}

		listed := w.do(&kmsg.ListGroupsRequest{}).(*kmsg.ListGroupsResponse)
		if listed.ErrorCode != 0 || len(listed.Groups) != 1 {
			t.Errorf("ListGroups returns %+v, want one group", listed)
		}
		classic := w.do(&kmsg.DescribeGroupsRequest{Groups: []string{"g"}}).(*kmsg.DescribeGroupsResponse).Groups[0]
		consumer := w.do(&kmsg.ConsumerGroupDescribeRequest{Groups: []string{"g"}}).(*kmsg.ConsumerGroupDescribeResponse).Groups[0]
		if classic.ErrorCode != 0 || consumer.ErrorCode != 0 {
			t.Errorf("the descriptions have the error codes %d and %d", classic.ErrorCode, consumer.ErrorCode)
		}
	})
}
