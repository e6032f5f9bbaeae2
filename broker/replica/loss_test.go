package replica

import (
	"slices"
	"testing"
	"time"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// The leader reports the records that a follower truncates, in its log and in the proposal that
// adds the follower to the ISR. It does so if they were committed, or if it was elected uncleanly.
func TestLoss(t *testing.T) {
	for _, test := range []struct {
		name          string
		recovery      int8
		highWatermark int64 // of the follower
		again         protocol.BrokerEpoch
		want          protocol.Loss
	}{
		{"committed", 0, 9, 7, protocol.Loss{From: 4, To: 9, Committed: 9}},
		{"some of it committed", 0, 6, 7, protocol.Loss{From: 4, To: 9, Committed: 6}},
		{"uncommitted", 0, 4, 7, protocol.Loss{}},
		{"a follower that sends no high watermark", 0, Never, 7, protocol.Loss{}},
		{"an unclean election", recovering, 4, 7, protocol.Loss{From: 4, To: 9, Committed: 4}},
		{"an unclean election, and no high watermark", recovering, Never, 7, protocol.Loss{From: 4, To: 9, Committed: 4}},
		{"a later incarnation of the broker", recovering, 9, 8, protocol.Loss{}},
	} {
		events := &recordedEvents{}
		log := &fakeLog{leo: 5, epochs: []protocol.LeaderEpoch{1}, starts: []int64{0}}
		p := following(log, events)
		lead := registration(1, 4, 1, 2)
		lead.ISR, lead.LeaderRecovery = []protocol.NodeID{1}, test.recovery
		p.become(lead, actionLead, log, 0)
		if want := test.recovery == recovering; (len(events.uncleanAt) == 1) != want {
			t.Errorf("%s: elected uncleanly at %v", test.name, events.uncleanAt)
		}
		fetch := func(offset int64, epoch protocol.BrokerEpoch, highWatermark int64) bool {
			t.Helper()
			got, err := p.Fetch(FetchRequest{
				Offset: offset, MaxBytes: 100, Replica: 2, ReplicaEpoch: epoch, HighWatermark: highWatermark,
				CurrentLeaderEpoch: -1, LastFetchedEpoch: 1,
			})
			if err != nil {
				t.Fatal(err)
			}
			return got.Diverges
		}
		if !fetch(9, 7, test.highWatermark) {
			t.Fatalf("%s: it does not diverge", test.name)
		}
		if fetch(4, test.again, 4) {
			t.Fatalf("%s: it still diverges", test.name)
		}
		fetch(5, test.again, 4)
		brokerEpoch := func(protocol.NodeID) (protocol.BrokerEpoch, bool) { return test.again, true }
		want, ok := p.nextProposal(time.Now(), time.Minute, brokerEpoch)
		if !ok || want.loss != test.want {
			t.Errorf("%s: proposed %v: loss %+v, want %+v", test.name, ok, want.loss, test.want)
		}
		var reported []protocol.Loss
		if !test.want.IsZero() {
			reported = []protocol.Loss{test.want}
		}
		if !slices.Equal(events.losses, reported) {
			t.Errorf("%s: reported %+v", test.name, events.losses)
		}
		// The loss is reported only once.
		in := registration(1, 4, 1, 2)
		in.PartitionEpoch = 5
		p.become(in, actionUpdate, log, 0)
		if f := p.followerLocked(2); !f.loss.IsZero() {
			t.Errorf("%s: the loss %+v is still pending", test.name, f.loss)
		}
	}
}

// An unclean election is reported once: not again in a later leader epoch, and not after a start.
func TestUncleanElectionIsReportedOnce(t *testing.T) {
	events := &recordedEvents{}
	log := &fakeLog{leo: 5}
	p := following(log, events)
	for epoch := protocol.LeaderEpoch(4); epoch < 6; epoch++ {
		lead := registration(1, epoch, 1, 2)
		lead.ISR, lead.LeaderRecovery = []protocol.NodeID{1}, recovering
		p.become(lead, actionLead, log, 0)
	}
	if !slices.Equal(events.uncleanAt, []int64{5}) {
		t.Errorf("elected uncleanly at %v", events.uncleanAt)
	}
	events = &recordedEvents{}
	p = newPartition(protocol.TopicPartition{Topic: "t"}, protocol.UUID{1}, 1, &TopicConfig{}, events)
	lead := registration(1, 4, 1, 2)
	lead.LeaderRecovery = recovering
	p.become(lead, actionLead, log, 0)
	if len(events.uncleanAt) > 0 {
		t.Errorf("after a start, elected uncleanly at %v", events.uncleanAt)
	}
}

func TestSoleReplicaReportsNoLoss(t *testing.T) {
	events, log := &recordedEvents{}, &fakeLog{}
	p := newPartition(protocol.TopicPartition{Topic: "t"}, protocol.UUID{1}, 1, &TopicConfig{}, events)
	p.become(registration(protocol.NoNode, 1, 1), actionFollow, log, 0)
	lead := registration(1, 2, 1)
	lead.LeaderRecovery = recovering
	p.become(lead, actionLead, log, 0)
	if len(events.uncleanAt) > 0 {
		t.Errorf("reported a loss at %v", events.uncleanAt)
	}
}

// A follower of a compacted or tiered topic may have to start over, and fetches the common records again.
func TestRecordsThatAFollowerFetchesAgainAreNoLoss(t *testing.T) {
	for name, c := range map[string]struct {
		log      storage.LogConfig
		wantFrom int64
	}{
		"ordinary":  {storage.LogConfig{}, 0},
		"compacted": {storage.LogConfig{Compaction: storage.CompactionConfig{Enabled: true}}, 5},
		"tiered":    {storage.LogConfig{Tiered: true}, 5},
	} {
		p := leading(&fakeLog{}, TopicConfig{Log: c.log}, 1, 2)
		mustAppend(t, p, 5)
		diverging := fetchBy(2, 9)
		diverging.LastFetchedEpoch, diverging.HighWatermark = 0, 9
		for _, req := range []FetchRequest{diverging, fetchBy(2, 0)} {
			_, err := p.Fetch(req)
			noError(t, err)
		}
		wantEqual(t, "the loss of a topic that is "+name, p.followerLocked(2).loss, protocol.Loss{From: c.wantFrom, To: 9, Committed: 9})
	}
}
