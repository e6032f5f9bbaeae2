package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// Partitions that would suffer without nodes. A partition is LEADER ISR REPLICAS.
func TestAffectedPartitions(t *testing.T) {
	for _, tc := range []struct {
		partition string
		min       int
		nodes     []int32
		want      string // "" for nothing
	}{
		{"1 1,2,3 1,2,3", 2, []int32{1}, ""},
		{"1 1,2,3 1,2,3", 2, []int32{2}, ""},
		{"1 1,2,3 1,2,3", 2, []int32{1, 2}, "no acks=all"},
		{"1 1,2,3 1,2,3", 1, []int32{1, 2}, ""},
		{"1 1,2,3 1,2,3", 2, []int32{1, 2, 3}, "offline"},
		{"1 1,2,3 1,2,3", 2, []int32{4}, ""},
		{"1 1,2 1,2,3", 2, []int32{1}, "no acks=all"},
		{"1 1,2 1,2,3", 2, []int32{3}, ""},
		{"1 1 1,2,3", 2, []int32{2}, ""}, // it is refused already
		{"1 1 1,2,3", 2, []int32{1}, "offline"},
		{"1 1,2 1,2 2", 1, []int32{1}, "offline"}, // 2 is damaged
		{"1 1,2 1,2 2", 1, []int32{2}, ""},
		{"1 1 1", 1, []int32{1}, "offline"},
		{"1 1 1", 2, []int32{2}, ""},
		{"1 1,2 1,2", 3, []int32{1}, "no acks=all"}, // no more is asked for than there are replicas
		{"-1 - 1,2,3", 2, []int32{1}, "leaderless"},
		{"-1 3 1,2,3", 1, []int32{3}, "leaderless"},
		{"-1 - 1,2,3", 2, []int32{4}, ""},
	} {
		fields := strings.Fields(tc.partition)
		p := kmsg.NewMetadataResponseTopicPartition()
		if _, err := fmt.Sscan(fields[0], &p.Leader); err != nil {
			t.Fatal(err)
		}
		p.ISR, p.Replicas = ids(t, fields[1]), ids(t, fields[2])
		if len(fields) > 3 {
			p.OfflineReplicas = ids(t, fields[3])
		}
		topic := kmsg.NewMetadataResponseTopic()
		topic.Topic, topic.Partitions = kmsg.StringPtr("t"), append(topic.Partitions, p)
		var got string
		for _, s := range affectedPartitions([]kmsg.MetadataResponseTopic{topic}, map[string]int{"t": tc.min}, nil, tc.nodes) {
			got = s.Why
		}
		if got != tc.want {
			t.Errorf("%s, of which %d have to be in sync, without %v: %q, want %q", tc.partition, tc.min, tc.nodes, got, tc.want)
		}
	}
}

func TestStopOfALeaderIsRefusedWhileEverySuccessorIsBehind(t *testing.T) {
	for _, tc := range []struct {
		isr, nodes []int32
		behind     []protocol.NodeID
		want       string
	}{
		{[]int32{1}, []int32{1}, []protocol.NodeID{2, 3}, "losing records 2896"},
		{[]int32{1, 2, 3}, []int32{1}, []protocol.NodeID{2, 3}, "losing records 2896"},
		{[]int32{1, 2, 3}, []int32{1}, []protocol.NodeID{2}, ""},
		{[]int32{1, 2, 3}, []int32{1, 3}, []protocol.NodeID{2}, "losing records 2896"},
	} {
		topics := []kmsg.MetadataResponseTopic{{
			Topic:      new("t"),
			Partitions: []kmsg.MetadataResponseTopicPartition{{Leader: 1, ISR: tc.isr, Replicas: []int32{1, 2, 3}}},
		}}
		var got string
		for _, p := range affectedPartitions(topics, map[string]int{"t": 1}, backlogs{{"t", 0}: {Behind: tc.behind, Records: 2896}}, tc.nodes) {
			got = fmt.Sprint(p.Why, " ", p.LostRecords)
		}
		if got != tc.want {
			t.Errorf("%+v: got %q", tc, got)
		}
	}
}

func ids(t *testing.T, text string) (all []int32) {
	t.Helper()
	for word := range strings.SplitSeq(text, ",") {
		var id int32
		if word == "-" {
			continue
		}
		if _, err := fmt.Sscan(word, &id); err != nil {
			t.Fatal(err)
		}
		all = append(all, id)
	}
	return all
}

// A voter that has not caught up since the question is not one that is left.
func TestWouldVote(t *testing.T) {
	quorum := &Quorum{Leader: 1}
	for node, caughtUp := range map[int32]int64{1: 1600, 2: 1300, 3: 999, 4: -1, 5: 1001} {
		quorum.Voters = append(quorum.Voters, QuorumReplica{Node: node, CaughtUpMs: caughtUp})
	}
	for _, tc := range []struct {
		nodes []int32
		want  RemainingVoters
	}{
		{[]int32{9}, RemainingVoters{false, 5, 3, 3, []int32{3, 4}}},
		{[]int32{1}, RemainingVoters{true, 5, 2, 3, []int32{3, 4}}},
		{[]int32{3, 4}, RemainingVoters{true, 5, 3, 3, nil}},
	} {
		if got := wouldVote(quorum, 1000, tc.nodes); !reflect.DeepEqual(got, tc.want) {
			t.Errorf("without %v: %+v, want %+v", tc.nodes, got, tc.want)
		}
	}
}

// A voter that died before the question, and had caught up until then, is not taken
// for one that follows; one that follows is, as soon as it shows.
func TestVotersWithout(t *testing.T) {
	for _, tc := range []struct {
		name   string
		voter2 []int64 // when voter 2 had caught up, in each response
		want   RemainingVoters
	}{
		{"dead", []int64{990}, RemainingVoters{true, 3, 1, 2, []int32{2}}},
		{"alive", []int64{990, 990, 1490}, RemainingVoters{true, 3, 2, 2, nil}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			now := int64(1000)
			response := func() *Quorum {
				q := &Quorum{Leader: 1, Epoch: 5, Voters: []QuorumReplica{
					{Node: 1, CaughtUpMs: now}, {Node: 2, CaughtUpMs: tc.voter2[0]}, {Node: 3, CaughtUpMs: now - 1},
				}}
				if now += 500; len(tc.voter2) > 1 {
					tc.voter2 = tc.voter2[1:]
				}
				return q
			}
			synctest.Test(t, func(t *testing.T) {
				ask := func(context.Context) (*Quorum, error) { return response(), nil }
				got, err := votersWithout(t.Context(), ask, response(), []int32{3}, time.Now().Add(voterWait))
				if err != nil || !reflect.DeepEqual(got, tc.want) {
					t.Errorf("%+v %v, want %+v", got, err, tc.want)
				}
			})
		})
	}
}

// pagedELRs describes one partition of the topic t in each response. Each element is a partition's ELR.
type pagedELRs struct {
	elrs [][]int32
	err  error
}

func (p pagedELRs) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	var index int32
	if cursor := req.(*kmsg.DescribeTopicPartitionsRequest).Cursor; cursor != nil {
		index = cursor.Partition
	}
	resp := &kmsg.DescribeTopicPartitionsResponse{Topics: []kmsg.DescribeTopicPartitionsResponseTopic{{
		Topic:      new("t"),
		Partitions: []kmsg.DescribeTopicPartitionsResponseTopicPartition{{Partition: index, Replicas: []int32{1, 2, 3}, EligibleLeaderReplicas: p.elrs[index]}},
	}}}
	if int(index)+1 < len(p.elrs) {
		resp.NextCursor = &kmsg.DescribeTopicPartitionsResponseNextCursor{Topic: "t", Partition: index + 1}
	}
	return resp, p.err
}

func TestOnlyAnEligibleReplicaWithAllRecordsLetsALoneLeaderStop(t *testing.T) {
	described := func(behind ...protocol.NodeID) backlogs {
		return backlogs{{"t", 0}: {Behind: behind}, {"t", 1}: {}, {"t", 2}: {Behind: behind}}
	}
	for name, tc := range map[string]struct {
		backlogs backlogs
		err      error
		wantErr  error
		want     []int32
	}{
		"no follower is behind":          {backlogs: described(), want: []int32{1}},
		"one follower is behind":         {backlogs: described(2), want: []int32{0, 1}},
		"the leader describes nothing":   {want: []int32{0, 1, 2}},
		"the ELRs cannot be read":        {backlogs: described(), err: io.EOF, wantErr: io.EOF},
		"the broker is too old for ELRs": {backlogs: described(), err: protocol.ErrUnsupportedVersion, want: []int32{0, 1, 2}},
	} {
		var affected []AffectedPartition
		for p := range int32(3) {
			affected = append(affected, AffectedPartition{Topic: "t", Partition: p, Why: "offline", ISR: []int32{1}, MinInSync: 2})
		}
		left, err := withoutRecoverable(t.Context(), pagedELRs{[][]int32{{2}, nil, {3}}, tc.err}, affected, tc.backlogs, []int32{1})
		var got []int32
		for _, p := range left {
			got = append(got, p.Partition)
		}
		if !errors.Is(err, tc.wantErr) || !reflect.DeepEqual(got, tc.want) {
			t.Errorf("%s: got %v and %v", name, got, err)
		}
	}
}
