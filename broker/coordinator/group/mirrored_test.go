package group

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/internal/cluster/mirrorgroups"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// mirroredScript has the group "g" and the mirrored partition t-0.
type mirroredScript struct {
	*script
	t      *testing.T
	share  bool
	topics map[string]MirroredTopic
	reply  coordinator.Reply
}

func newMirroredScript(t *testing.T, share bool) *mirroredScript {
	s := &mirroredScript{script: newScript(), t: t, share: share, topics: map[string]MirroredTopic{"t": {ID: topicID("t", "")}}}
	s.onReply = func(r coordinator.Reply) { s.reply = r }
	s.image = applyMetadata(growTopic(s.image, "t", s.topics["t"].ID, 1), &record.FeatureLevel{Name: mirrorstate.Feature, Level: 1})
	s.setState(mirrorstate.Topic{State: mirrorstate.Mirroring})
	return s
}

func (s *mirroredScript) setState(state mirrorstate.Topic) {
	s.image = applyMetadata(s.image, &record.Config{
		ResourceType: metadata.ResourceTopic, ResourceName: "t", Name: mirrorstate.TopicKey, Value: new(string(mirrorstate.Encode(state))),
	})
}

func (s *mirroredScript) change(action mirrorgroups.Action, p mirrorgroups.Position, final bool) error {
	p.Key = mirrorgroups.Key{Group: "g", Topic: "t", Share: s.share}
	s.call(ChangeMirrored{Topics: s.topics, Changes: []mirrorgroups.Change{{Action: action, Position: p}}, Final: final})
	result := s.reply.Answer.(MirroredChanged)
	for _, req := range result.Initialize {
		s.call(SharesInitialized{req, &kmsg.InitializeShareGroupStateResponse{Topics: []kmsg.InitializeShareGroupStateResponseTopic{{
			TopicID: req.Topics[0].TopicID, Partitions: make([]kmsg.InitializeShareGroupStateResponseTopicPartition, 1),
		}}}})
	}
	if len(result.Failed) > 0 {
		return result.Failed[0]
	}
	return nil
}

func (s *mirroredScript) mustChange(action mirrorgroups.Action, p mirrorgroups.Position) {
	s.t.Helper()
	if err := s.change(action, p, false); err != nil {
		s.t.Fatal(err)
	}
}

// use has a client of this cluster take the position over. Its commit has an expiry, as that of an old client does.
func (s *mirroredScript) use() {
	if s.share {
		s.call(ShareHeartbeat{Request: &kmsg.ShareGroupHeartbeatRequest{GroupID: "g", MemberID: "a", SubscribedTopicNames: []string{"t"}}})
		s.call(ShareHeartbeat{Request: &kmsg.ShareGroupHeartbeatRequest{GroupID: "g", MemberID: "a", MemberEpoch: -1}})
		return
	}
	s.call(Commit{Group: "g", Generation: -1, RetentionMs: 1000, Offsets: []NewOffset{{TopicIDPartition: TopicIDPartition{"t", s.topics["t"].ID, 0}, Offset: 900}}})
}

// positions are those that the next coordinator would find.
func (s *mirroredScript) positions() []mirrorgroups.Position {
	s.load()
	s.call(ListMirrored{s.topics})
	return s.reply.Answer.([]mirrorgroups.Position)
}

func (s *mirroredScript) mustStand(standing mirrorgroups.Standing, sourceOffset int64) {
	s.t.Helper()
	if all := s.positions(); len(all) != 1 || all[0].Standing != standing || all[0].SourceOffset != sourceOffset {
		s.t.Fatalf("got %+v, want the standing %d with the source's offset %d", all, standing, sourceOffset)
	}
}

func TestShareMemberOfAnotherTopicLeavesACopiedStartOffsetToTheMirror(t *testing.T) {
	s := newMirroredScript(t, true)
	s.mustChange(mirrorgroups.Copy, mirrorgroups.Position{Offset: 100})
	s.call(ShareHeartbeat{Request: &kmsg.ShareGroupHeartbeatRequest{GroupID: "g", MemberID: "a", SubscribedTopicNames: []string{"other"}}})
	s.mustStand(mirrorgroups.Copied, 0)
}

func TestUnfinishedCopyOfAStartOffsetKeepsItsOffset(t *testing.T) {
	s := newMirroredScript(t, true)
	s.mustChange(mirrorgroups.Copy, mirrorgroups.Position{Offset: 100})
	s.use()
	lowered := mirrorgroups.Position{Key: mirrorgroups.Key{Group: "g", Topic: "t", Share: true}, Offset: 90}
	s.call(ChangeMirrored{Topics: s.topics, Changes: []mirrorgroups.Change{{Action: mirrorgroups.Replace, Position: lowered}}})
	if all := s.positions(); len(all) != 1 || !all[0].Stale || all[0].Offset != 90 {
		t.Errorf("before the share coordinator has responded, the position is %+v", all)
	}
}

func TestPositionRemembersWhereTheCopyStoodWhenItsGroupMoved(t *testing.T) {
	for _, share := range []bool{false, true} {
		t.Run(fmt.Sprint("share ", share), func(t *testing.T) {
			s := newMirroredScript(t, share)
			s.mustChange(mirrorgroups.Copy, mirrorgroups.Position{Offset: 100})
			s.mustStand(mirrorgroups.Copied, 0)
			s.use()
			s.mustChange(mirrorgroups.Copy, mirrorgroups.Position{Offset: 500})
			s.mustStand(mirrorgroups.Moved, 100)
			s.mustChange(mirrorgroups.Mark, mirrorgroups.Position{Standing: mirrorgroups.Conflict, SourceOffset: 500})
			s.use()
			s.mustStand(mirrorgroups.Conflict, 500)
			s.mustChange(mirrorgroups.Mark, mirrorgroups.Position{Standing: mirrorgroups.Chosen})
			s.mustChange(mirrorgroups.Mark, mirrorgroups.Position{Standing: mirrorgroups.Conflict, SourceOffset: 600}) // of a late round
			s.mustStand(mirrorgroups.Chosen, 0)
			s.mustChange(mirrorgroups.Replace, mirrorgroups.Position{Offset: 500})
			s.mustStand(mirrorgroups.Copied, 0)
			s.mustChange(mirrorgroups.Restore, mirrorgroups.Position{Offset: 900, Standing: mirrorgroups.Moved, SourceOffset: 7})
			s.mustStand(mirrorgroups.Moved, 7)
			s.share = !share
			if err := s.change(mirrorgroups.Replace, mirrorgroups.Position{}, false); !errors.Is(err, protocol.ErrInconsistentGroupProtocol) {
				t.Errorf("a change for the other type of group: %v", err)
			}
		})
	}
}

func TestOnlyAPromotionWritesOnceItHasPausedTheTopic(t *testing.T) {
	for state, want := range map[mirrorstate.Topic][2]bool{
		{State: mirrorstate.Mirroring}:                 {true, false},
		{State: mirrorstate.Paused}:                    {true, false},
		{State: mirrorstate.Paused, Promoting: true}:   {false, true},
		{State: mirrorstate.Paused, FailingOver: true}: {false, true},
		{State: mirrorstate.Promoted, Promoting: true}: {false, false},
	} {
		s := newMirroredScript(t, false)
		s.setState(state)
		for i, final := range []bool{false, true} {
			if err := s.change(mirrorgroups.Copy, mirrorgroups.Position{}, final); (err == nil) != want[i] {
				t.Errorf("%+v, final %t: %v", state, final, err)
			}
		}
	}
}

func TestCopiedOffsetExpiresOnlyAfterThePromotion(t *testing.T) {
	s := newMirroredScript(t, false)
	s.mustChange(mirrorgroups.Copy, mirrorgroups.Position{Offset: 100})
	s.advance(2 * s.cfg.Retention)
	if all := s.positions(); len(all) != 1 || !all[0].Stale || !all[0].Expired {
		t.Fatalf("after a long outage of the source: %+v", all)
	}
	s.mustChange(mirrorgroups.Copy, mirrorgroups.Position{Offset: 100})
	s.setState(mirrorstate.Topic{State: mirrorstate.Promoted})
	s.advance(s.cfg.Retention - time.Hour)
	s.mustStand(mirrorgroups.Copied, 0)
	s.advance(2 * time.Hour)
	if all := s.positions(); len(all) > 0 {
		t.Errorf("a retention after the promotion: %+v", all)
	}
}

func TestCopiedOffsetsMakeAGroupActiveOnlyAfterThePromotion(t *testing.T) {
	s := newMirroredScript(t, false)
	s.mustChange(mirrorgroups.Copy, mirrorgroups.Position{Offset: 100})
	if got := s.m.lastActiveMs("g"); got > 0 {
		t.Errorf("on the standby, the group was active at %d", got)
	}
	s.setState(mirrorstate.Topic{State: mirrorstate.Promoted})
	if got := s.m.lastActiveMs("g"); got != s.now.UnixMilli() {
		t.Errorf("after the promotion, the group was active at %d", got)
	}
}

func TestMirrorLeavesAPositionAloneWhileMembersReadItsTopic(t *testing.T) {
	for _, share := range []bool{false, true} {
		s := newMirroredScript(t, share)
		s.mustChange(mirrorgroups.Copy, mirrorgroups.Position{Offset: 100})
		if all := s.positions(); len(all) != 1 || all[0].InUse || all[0].Stale || all[0].Share != share || !share && all[0].Offset != 100 {
			t.Errorf("share %t: the copy is %+v", share, all)
		}
		if share {
			s.call(ShareHeartbeat{Request: &kmsg.ShareGroupHeartbeatRequest{GroupID: "g", MemberID: "a", SubscribedTopicNames: []string{"t"}}})
		} else {
			s.call(ConsumerHeartbeat{Request: &kmsg.ConsumerGroupHeartbeatRequest{Group: "g", MemberID: "a", SubscribedTopicNames: []string{"t"}}})
		}
		if all := s.positions(); len(all) != 1 || !all[0].InUse {
			t.Errorf("share %t: with a member, the position is %+v", share, all)
		}
		if err := s.change(mirrorgroups.Replace, mirrorgroups.Position{}, false); !errors.Is(err, protocol.ErrNonEmptyGroup) {
			t.Errorf("share %t: a replacement returned %v", share, err)
		}
		s.topics["t"] = MirroredTopic{ID: topicID("t", "recreated")}
		if all := s.positions(); len(all) > 0 {
			t.Errorf("share %t: a topic with another ID has the positions %+v", share, all)
		}
	}
}

func TestCopiedOffsetIsRefreshedHourlyAndDeletedWithItsSource(t *testing.T) {
	s := newMirroredScript(t, false)
	tooLong := mirrorgroups.Position{Metadata: "eleven char"}
	if err := s.change(mirrorgroups.Copy, tooLong, false); !errors.Is(err, protocol.ErrOffsetMetadataTooLarge) {
		t.Errorf("a copy with long metadata returned %v", err)
	}
	s.mustChange(mirrorgroups.Copy, mirrorgroups.Position{Offset: 100, Metadata: "ten chars."})
	for _, isStale := range []bool{false, true} {
		s.advance(refreshInterval / 2)
		if all := s.positions(); len(all) != 1 || all[0].Stale != isStale || all[0].Expired || all[0].Metadata != "ten chars." {
			t.Errorf("the position is %+v, want stale %t", all, isStale)
		}
	}
	s.mustChange(mirrorgroups.Delete, mirrorgroups.Position{})
	if all := s.positions(); len(all) > 0 {
		t.Errorf("after the deletion, the positions are %+v", all)
	}
}
