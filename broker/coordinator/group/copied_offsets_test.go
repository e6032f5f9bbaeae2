package group

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/protocol"
)

const mirrorStartMs = 5000

func copyOf(offset int64) CopyOffsets {
	return CopyOffsets{
		Commit:  Commit{Group: "g", Generation: -1, Offsets: []NewOffset{{TopicIDPartition: partition("t-0"), Offset: offset, LeaderEpoch: 7}}},
		Accepts: func(protocol.UUID) (int64, bool) { return mirrorStartMs, true },
	}
}

func TestACopyReplacesOnlyCopiedOffsets(t *testing.T) {
	type step struct {
		atMs  int64
		event any
	}
	commit := func(p string, txn *Transaction) Commit {
		return Commit{Group: "g", Generation: -1, RetentionMs: -1, Transaction: txn, Offsets: []NewOffset{{TopicIDPartition: partition(p), Offset: 50, LeaderEpoch: -1}}}
	}
	const later = mirrorStartMs + 1
	txn := Transaction{ProducerID: 7}
	first, last := step{later, copyOf(10)}, step{later, copyOf(20)}
	own, pending := step{later, commit("t-0", nil)}, step{later, commit("t-0", &txn)}
	committed, aborted := step{later, Marker{Transaction: txn, Commit: true}}, step{later, Marker{Transaction: txn}}
	late := copyOf(20)
	late.Accepts = func(protocol.UUID) (int64, bool) { return 0, false }
	for name, tt := range map[string]struct {
		steps []step
		want  int64
	}{
		"copied":                      {[]step{first, last}, 20},
		"copied and rewound":          {[]step{last, first}, 10},
		"committed":                   {[]step{first, own, last}, 50},
		"committed with a slow clock": {[]step{{0, own.event}, last}, 50},
		"pending":                     {[]step{first, pending, last}, 10},
		"pending, then committed":     {[]step{first, pending, last, committed, last}, 50},
		"aborted":                     {[]step{first, pending, aborted, last}, 20},
		"earlier topic":               {[]step{{later, commit("t-0@2", nil)}, last}, 20},
		"earlier topic without ID":    {[]step{{0, commit("t-0@none", nil)}, last}, 20},
		"committed without ID":        {[]step{{later, commit("t-0@none", nil)}, last}, 50},
		"promoted":                    {[]step{first, {later, late}}, 10},
	} {
		s := newScript()
		for _, step := range tt.steps {
			out := s.m.Handle(time.UnixMilli(step.atMs), 1, step.event)
			results, _ := out.Replies[0].Answer.([]Committed)
			if out.Replies[0].Err != nil || slices.ContainsFunc(results, func(c Committed) bool { return c.Err != protocol.None }) {
				t.Errorf("%s: %T has the reply %+v", name, step.event, out.Replies[0])
			}
			for _, r := range out.Records {
				r.Transactional, r.ProducerID = out.Producer != nil, txn.ProducerID
				s.log = append(s.log, r)
			}
			s.load() // the mark must be in the log
		}
		out := s.m.Handle(s.now, 1, Fetch{Group: "g", Partitions: []TopicIDPartition{partition("t-0")}})
		if got := out.Replies[0].Answer.([]FoundOffset)[0]; got.Offset != tt.want || got.LeaderEpoch != -1 {
			t.Errorf("%s: offset %d with leader epoch %d, want %d without one", name, got.Offset, got.LeaderEpoch, tt.want)
		}
	}
}

func TestACopyIgnoresMembersButNeedsAGroupWithOffsets(t *testing.T) {
	for join, want := range map[string]string{
		"join\n----\n\njoin member=c-1": `offset "g" t-0 v4 20`,
		"stream member=a":               `offset "g" t-0 v4 20`,
		"share member=a topics=t":       "INCONSISTENT_GROUP_PROTOCOL",
	} {
		s := newScript()
		datadriven.RunTestFromString(t, "topic name=t partitions=1\n----\n\n"+join+"\n----\n", func(t *testing.T, d *datadriven.TestData) string {
			s.run(t, d)
			return ""
		})
		if s.m.Handle(s.now, 1, Commit{Group: "g", Generation: -1}).Replies[0].Err == nil {
			t.Fatalf("after %q, the group takes commits from anyone", join)
		}
		s.out.Reset()
		if s.call(copyOf(20)); !strings.Contains(s.out.String(), want) {
			t.Errorf("after %q: %s", join, s.out.String())
		}
	}
}

// A copy must see the records of the commits that were queued before it.
func TestACopyIsNotCombinedWithCommits(t *testing.T) {
	if coordinator.Combiner(newScript().m).Combines(copyOf(1)) {
		t.Error("it is combined")
	}
}
