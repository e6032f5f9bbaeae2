package group

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// lossScript has the partition t-0, and the group g.
type lossScript struct {
	*script
	t         *testing.T
	elections []record.UncleanElection
}

// elect adds an unclean election, whose leader epoch is the next multiple of ten.
func (s *lossScript) elect(from int64) {
	s.elections = append(s.elections, record.UncleanElection{
		LeaderEpoch: protocol.LeaderEpoch(10 + 10*len(s.elections)), From: from, TimeMs: s.now.UnixMilli(), MetadataOffset: s.image.Offset() + 1,
	})
	id := protocol.UUID{1}
	delta := imagetest.Delta(s.t, metadata.Empty(), &record.Topic{Name: "t", TopicID: id}, &record.Partition{TopicID: id, UncleanElections: s.elections})
	s.image = delta.Apply(s.image.Offset()+2, 1, 0)
	s.advance(time.Millisecond)
}

func (s *lossScript) ask(event any) (reply coordinator.Reply) {
	s.onReply = func(r coordinator.Reply) { reply = r }
	s.call(event)
	s.advance(0)
	return reply
}

// noMember commits from outside the group.
var noMember = Commit{Generation: -1, RetentionMs: -1}

func (s *lossScript) commit(by Commit, offset int64, leaderEpoch int32, want error) {
	s.t.Helper()
	by.Group, by.Offsets = "g", []NewOffset{{TopicIDPartition: TopicIDPartition{Topic: "t"}, Offset: offset, LeaderEpoch: leaderEpoch}}
	if err := s.ask(by).Err; !errors.Is(err, want) {
		s.t.Fatalf("the commit of offset %d returns %v, want %v", offset, err, want)
	}
}

func (s *lossScript) wantOffset(want int64) {
	s.t.Helper()
	for _, fetch := range []Fetch{{Group: "g", All: true}, {Group: "g", Partitions: []TopicIDPartition{{Topic: "t"}}}} {
		if got := s.ask(fetch).Answer.([]FoundOffset)[0].Offset; got != want {
			s.t.Fatalf("the offset is %d, want %d", got, want)
		}
	}
}

func TestOffsetFromBeforeAnUncleanElectionIsLowered(t *testing.T) {
	expiring := Commit{Generation: -1, RetentionMs: 100_000}
	for _, by := range []Commit{noMember, expiring} {
		s := &lossScript{script: newScript(), t: t}
		s.commit(by, 200, -1, nil)
		s.elect(100)
		s.elect(150)
		s.load()
		s.wantOffset(100)

		s.commit(by, 300, 0, nil)
		s.load()
		s.wantOffset(300)
		s.elect(record.UnknownOffset)
		s.elect(400)
		s.wantOffset(300)
	}
}

func TestOffsetOfAnotherCoordinatorIsJudgedByItsTimeAndLeaderEpoch(t *testing.T) {
	for _, c := range []struct {
		after       time.Duration
		leaderEpoch int32
		want        int64
	}{{time.Minute, -1, 100}, {time.Minute, 10, 200}, {2 * time.Hour, -1, 200}} {
		s := &lossScript{script: newScript(), t: t}
		s.elect(100)
		s.m.Replay(offsetRecord("g", "t", 0, offset{offset: 200, leaderEpoch: c.leaderEpoch, commitMs: s.now.Add(c.after).UnixMilli(), expireMs: -1}))
		s.wantOffset(c.want)
	}
}

func TestMemberThatMayHaveReadLostRecordsJoinsAgain(t *testing.T) {
	for name, join := range map[string]func(*lossScript) Commit{
		"classic": func(s *lossScript) Commit {
			joined := s.joinStatic(s.t, "consumer", kmsg.ConsumerMemberMetadata{Topics: []string{"t"}})
			s.call(Sync{&kmsg.SyncGroupRequest{Group: "g", MemberID: joined.MemberID, Generation: joined.Generation}})
			return Commit{Member: joined.MemberID, Generation: joined.Generation, RetentionMs: -1}
		},
		"consumer": func(s *lossScript) Commit {
			g := s.joinConsumer(kmsg.ConsumerGroupHeartbeatRequest{MemberID: "m", SubscribedTopicNames: []string{"t"}})
			return Commit{Member: "m", Generation: g.members["m"].epoch, RetentionMs: -1, FromNine: true}
		},
	} {
		t.Run(name+" without an offset", func(t *testing.T) {
			s := &lossScript{script: newScript(), t: t}
			member := join(s)
			s.elect(100)
			s.commit(member, 210, -1, protocol.ErrUnknownMemberID)
			s.wantOffset(100)
			s.commit(join(s), 210, -1, nil)
			s.wantOffset(210)
		})
		t.Run(name, func(t *testing.T) {
			s := &lossScript{script: newScript(), t: t}
			member := join(s)
			s.commit(member, 50, -1, nil)
			s.elect(100)
			s.load()
			s.commit(member, 90, -1, nil)
			s.commit(member, 210, -1, protocol.ErrUnknownMemberID)
			if _, isMember := s.m.joinTimeOf("g", member.Member); isMember {
				t.Fatal("the member is still in the group")
			}
			s.commit(noMember, 210, -1, protocol.ErrUnknownMemberID) // as aiokafka does before it joins again
			s.wantOffset(90)

			member = join(s)
			s.load()
			s.commit(member, 210, -1, nil)
			s.load()
			s.commit(member, 220, -1, nil)
			// A client that commits the new leader epoch has checked its position.
			s.elect(215)
			s.commit(member, 300, 20, nil)
			s.wantOffset(300)
		})
	}
}

func TestOperatorMayMoveAGroupWhoseRemovedMemberStaysAway(t *testing.T) {
	s := &lossScript{script: newScript(), t: t}
	g := s.joinConsumer(kmsg.ConsumerGroupHeartbeatRequest{MemberID: "m", SubscribedTopicNames: []string{"t"}})
	member := Commit{Member: "m", Generation: g.members["m"].epoch, RetentionMs: -1, FromNine: true}
	s.elect(100)
	s.commit(member, 210, -1, protocol.ErrUnknownMemberID)
	s.commit(noMember, 50, -1, nil)
	s.advance(rejoinTime)
	s.commit(noMember, 210, -1, nil)
	s.wantOffset(210)
}
