package balancerstate

import (
	"testing"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

func TestStoredMoveKeepsItsFormat(t *testing.T) {
	const stored = `{"topicId":"AQAAAAAAAAAAAAAAAAAAAA","reason":"repair","from":3,"to":4,"takenOver":true}`
	want := Move{TopicID: protocol.UUID{1}.String(), Reason: Repair, From: 3, To: 4, TakenOver: true}
	if got, err := Decode[Move]([]byte(stored)); got != want || err != nil || string(Encode(want)) != stored {
		t.Errorf("got %+v and %s, with the error %v", got, Encode(want), err)
	}
}

func TestDefaultsMoveNothing(t *testing.T) {
	s := SettingsOf(metadata.Empty())
	if s.Mode != Off || s.Mode.Allows(Repair) || s.ReplaceAfter.Minutes() != 30 || s.Interval.Seconds() != 30 || s.BytesPerSecond != 50_000_000 || s.Excludes("") {
		t.Errorf("%+v", s)
	}
}

func TestOnlyARepairOfAReplicaThatIsDownCompletesWithoutAllInSync(t *testing.T) {
	replicas := []protocol.NodeID{1, 2, 4}
	for _, test := range []struct {
		reason    Reason
		isr       []protocol.NodeID
		oldIsLost bool
		want      bool
	}{
		{Evenness, replicas, false, true},
		{Evenness, []protocol.NodeID{1, 4}, true, false},
		{Repair, []protocol.NodeID{1, 4}, false, false},
		{Repair, []protocol.NodeID{1, 4}, true, true},
		{Repair, []protocol.NodeID{1, 2}, true, false},
		{Repair, []protocol.NodeID{4}, true, false},
	} {
		if got := (Move{Reason: test.reason, From: 3, To: 4}).MayComplete(replicas, test.isr, test.oldIsLost); got != test.want {
			t.Errorf("%+v: got %t", test, got)
		}
	}
}
