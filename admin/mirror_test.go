package admin

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/protocol"
)

var mirroredID = protocol.UUID{1}

// reportOf is a broker's report of the topic orders, which has two partitions.
func reportOf(broker int32, offset int64, state mirrorstate.State, led ...mirrorstate.Partition) mirrorstate.Report {
	topic := mirrorstate.TopicReport{Topic: mirrorstate.Topic{State: state}, Name: "orders", ID: mirroredID.String(), NumPartitions: 2, Partitions: led}
	return mirrorstate.Report{Broker: broker, Offset: offset, NowMs: 60_000, Mirrors: []mirrorstate.MirrorReport{
		{Definition: mirrorstate.Definition{Name: "old"}, Members: []mirrorstate.TopicReport{topic}},
	}}
}

// merged takes broker 1 as the leader of both partitions, in epoch 5.
func merged(reports ...mirrorstate.Report) *Mirror {
	partitions := []kmsg.MetadataResponseTopicPartition{{Partition: 0, Leader: 1, LeaderEpoch: 5}, {Partition: 1, Leader: 1, LeaderEpoch: 5}}
	return mergeMirrors(reports, nil, map[string]topicMetadata{"orders": {TopicID: mirroredID, Partitions: partitions}})[0]
}

func leading(partition, epoch int32, end, sourceEnd int64) mirrorstate.Partition {
	return mirrorstate.Partition{Partition: partition, LeaderEpoch: epoch, LogEndOffset: end, SourceEnd: sourceEnd, Checked: true, Settled: true}
}

func TestLagIsUnknownUnlessEveryCurrentLeaderFetches(t *testing.T) {
	unchecked := leading(1, 5, 10, 10)
	unchecked.Checked = false
	for name, test := range map[string]struct {
		others []mirrorstate.Partition
		lag    int64
	}{
		"the leader reports":            {[]mirrorstate.Partition{leading(1, 5, 10, 13)}, 10},
		"a newer leader reports":        {[]mirrorstate.Partition{leading(1, 6, 10, 11), leading(1, 5, 10, 13)}, 8},
		"nobody reports":                {nil, -1},
		"only a deposed leader reports": {[]mirrorstate.Partition{leading(1, 4, 10, 10)}, -1},
		"the leader does not fetch":     {[]mirrorstate.Partition{unchecked}, -1},
	} {
		reports := []mirrorstate.Report{reportOf(1, 9, mirrorstate.Mirroring, leading(0, 5, 3, 10))}
		for i, p := range test.others {
			reports = append(reports, reportOf(int32(2+i), 9, mirrorstate.Mirroring, p))
		}
		if lag := merged(reports...).Topics[0].Lag; lag != test.lag {
			t.Errorf("%s: the lag is %d, want %d", name, lag, test.lag)
		}
	}
}

func TestFirstCopyHasTheTimeLeft(t *testing.T) {
	m := merged(reportOf(1, 9, mirrorstate.Mirroring, leading(0, 5, 10, 50), leading(1, 5, 15, 50)))
	if want := (MirrorProgress{Topics: 1, Copied: 25, Total: 100, LeftMs: 180_000}); *m.FirstCopy != want {
		t.Errorf("got %+v, want %+v", *m.FirstCopy, want)
	}
}

func TestNotesAreProblemsAndForbidAPromotion(t *testing.T) {
	for note, advice := range map[mirrorstate.Note]string{mirrorstate.Stopped: "failover", mirrorstate.Unverified: "verify"} {
		r := reportOf(1, 9, mirrorstate.Mirroring, leading(0, 5, 1, 1), leading(1, 5, 1, 1))
		r.Mirrors[0].Members[0].Notes = []mirrorstate.NoteChange{{Note: note, Partition: 1, Text: "because"}}
		m := merged(r)
		err := (&Promotion{status: m, Topics: m.Topics}).checkCopy()
		if m.IsHealthy() || err == nil || !strings.Contains(err.Error(), advice) {
			t.Errorf("%s: problems %q, refusal %v", note, m.Topics[0].Problems, err)
		}
	}
}

func TestKeptTopicHasNoLagAndNoProblem(t *testing.T) {
	r := reportOf(1, 9, mirrorstate.Mirroring, mirrorstate.Partition{LeaderEpoch: 5, SourceEnd: 7, BehindMs: 60_000})
	r.Mirrors[0].Members[0].SourceDeleted = true
	r.Mirrors[0].Members[0].Notes = []mirrorstate.NoteChange{{Note: mirrorstate.Unverified, Text: "because"}}
	m := merged(r)
	if kept := m.Topics[0]; !m.IsHealthy() || m.FirstCopy != nil || m.Stage(kept) != "kept" || kept.Lag != 0 || kept.BehindMs != 0 {
		t.Errorf("got %+v, and the first copy %+v", kept, m.FirstCopy)
	}
}

func TestPromotionAcceptsNoReportFromBeforeItsChange(t *testing.T) {
	current := reportOf(1, 12, mirrorstate.Paused, leading(0, 5, 1, 1))
	for name, test := range map[string]struct {
		offset  int64
		state   mirrorstate.State
		settled bool
	}{
		"this pause":       {11, mirrorstate.Paused, true},
		"no pause yet":     {10, mirrorstate.Mirroring, false},
		"an earlier pause": {7, mirrorstate.Paused, false},
	} {
		m := merged(current, reportOf(2, test.offset, test.state, leading(1, 6, 1, 1)))
		if reason := (&Promotion{floor: 10}).unsettled(m.Topics[0], mirrorstate.Paused); (reason == "") != test.settled {
			t.Errorf("%s: %q", name, reason)
		}
	}
}

func TestLargeChangeSetsAStateAfterAllItsNotes(t *testing.T) {
	wide := &MirrorTopic{id: "wide", Partitions: make([]MirrorPartition, 1200)}
	narrow := &MirrorTopic{id: "narrow", Partitions: make([]MirrorPartition, 300)}
	notes, closed := map[string]int{}, map[string]int{}
	for i, change := range splitChange(mirrorstate.Change{Mirror: "old", Topics: new(""), TopicChanges: moveTo(mirrorstate.Closing, wide, narrow)}) {
		items := 0
		for _, topic := range change.TopicChanges {
			items += 1 + len(topic.Notes)
			if notes[topic.ID] += len(topic.Notes); topic.State != "" {
				closed[topic.ID] = notes[topic.ID]
			}
		}
		if items > mirrorstate.MaxChangeItems || change.Mirror != "old" || (change.Topics != nil) != (i == 0) {
			t.Errorf("change %d of mirror %q has %d items and the pattern %v", i, change.Mirror, items, change.Topics)
		}
	}
	if closed["wide"] != 1200 || closed["narrow"] != 300 {
		t.Errorf("notes before the state: %v", closed)
	}
}

func TestGroupBlocksAPromotionOnlyIfItReadsTheTopics(t *testing.T) {
	reading := func(topic string) []GroupMember { return []GroupMember{{Assignment: map[string][]int32{topic: {0}}}} }
	for name, test := range map[string]struct {
		members []GroupMember
		reads   bool
	}{
		"empty":               {nil, false},
		"assigned":            {reading("orders"), true},
		"rebalancing":         {[]GroupMember{{}}, true},
		"reads another topic": {reading("others"), false},
	} {
		if reads := (&Group{Members: test.members}).readsAnyOf(map[string]bool{"orders": true}, true); reads != test.reads {
			t.Errorf("%s: reads %t", name, reads)
		}
	}
}

func TestPlanNamesConflictsMissingPermissionsAndWhatItLeavesOut(t *testing.T) {
	topic := func(name string, operations int32) topicMetadata {
		return topicMetadata{Topic: &name, AuthorizedOperations: operations}
	}
	x := &comparison{
		mirror: &Mirror{deleted: []string{"retired"}}, definition: mirrorstate.Definition{Topics: "[^o].*"},
		here: &kmsg.MetadataResponse{Topics: []topicMetadata{topic("taken", 0)}},
		there: &kmsg.MetadataResponse{Topics: []topicMetadata{
			topic("secret", 1<<kmsg.ACLOperationDescribeConfigs), topic("taken", 0), topic("untold", -1<<31),
			topic("other", 0), topic("__remote_log_metadata", 0), topic("__connect-offsets", 0), topic("retired", 0),
		}},
	}
	x.pairTopics()
	var p MirrorPlan
	p.addTopics(x, nil)
	if !slices.Equal(p.Conflicts, []string{"taken"}) || !slices.Equal(p.MissingPermissions, []string{"READ on secret"}) || len(p.Topics) != 2 {
		t.Errorf("%+v", p)
	}
	var leftOut []string
	for _, d := range x.differences {
		leftOut = append(leftOut, d.names...)
	}
	if !slices.Equal(leftOut, []string{"other", "__remote_log_metadata", "__connect-offsets", "retired"}) {
		t.Errorf("left out: %q", leftOut)
	}
}

func TestPromotionNeedsASourceThatShowsItsEnd(t *testing.T) {
	for log, want := range map[sourceLog]string{
		{0, 9, 9, 9}:  "",
		{0, 9, 9, -1}: "",
		{0, 5, 9, 9}:  "open transactions",
		{0, 9, 9, 12}: "in-sync replicas",
	} {
		err := (&comparison{topics: []*topicPair{{name: "t", fate: beingCopied, logs: []sourceLog{log}}}}).checkEnds()
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want %q", log, err, want)
		}
	}
}

func TestNewCopyCountsTheOffsetsThatOnlyTheOldOneHas(t *testing.T) {
	for name, tt := range map[string]struct {
		fate       topicFate
		source     sourceLog
		divergence map[int32]int64
		want       int64
	}{
		"equal":     {beingCopied, sourceLog{start: 10, highWatermark: 200}, nil, 0},
		"trimmed":   {beingCopied, sourceLog{start: 30, highWatermark: 200}, nil, 20},
		"diverged":  {beingCopied, sourceLog{start: 10, highWatermark: 200}, map[int32]int64{0: 95}, 5},
		"promoted":  {copyHasEnded, sourceLog{start: 10, highWatermark: 200}, nil, 40},
		"recreated": {sourceIsGone, sourceLog{highWatermark: 200}, nil, 90},
	} {
		copied := &MirrorTopic{Partitions: []MirrorPartition{{LogStartOffset: 10, LogEndOffset: 100, sharedUntil: 60}}}
		pair := &topicPair{fate: tt.fate, mirrored: copied, logs: []sourceLog{tt.source}}
		if got := pair.onlyHere(tt.divergence); got != tt.want {
			t.Errorf("%s: got %d, want %d", name, got, tt.want)
		}
	}
}

func TestPromotionFailsIfAnotherCommandEndsOrResumesTheCopy(t *testing.T) {
	for name, test := range map[string]struct {
		promotion Promotion
		from, to  mirrorstate.State
		fails     bool
	}{
		"closed by another":    {Promotion{}, mirrorstate.Paused, mirrorstate.Closing, true},
		"promoted by another":  {Promotion{}, mirrorstate.Mirroring, mirrorstate.Promoted, true},
		"resumed by another":   {Promotion{paused: true}, mirrorstate.Paused, mirrorstate.Mirroring, true},
		"resumed by itself":    {Promotion{}, mirrorstate.Paused, mirrorstate.Mirroring, false},
		"paused":               {Promotion{}, mirrorstate.Mirroring, mirrorstate.Paused, false},
		"closed by itself":     {Promotion{closing: true}, mirrorstate.Paused, mirrorstate.Closing, false},
		"closed before a plan": {Promotion{}, mirrorstate.Closing, mirrorstate.Promoted, false},
		"a failover":           {Promotion{Failover: true}, mirrorstate.Paused, mirrorstate.Promoted, false},
	} {
		p := test.promotion
		p.Topics = merged(reportOf(1, 9, test.from)).Topics
		err := p.update(merged(reportOf(1, 10, test.to)))
		if (err != nil) != test.fails || !p.Topics[0].in(test.to) {
			t.Errorf("%s: the topic is %s, with the error %v", name, p.Topics[0].State, err)
		}
	}
}
