package lag

import (
	"testing"
	"time"

	"github.com/klamm/klamm/broker/coordinator/group"
	"github.com/klamm/klamm/broker/internal/datatest"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
)

func TestLiveGroupIsInactiveInATopicThatTheSourceHasDeleted(t *testing.T) {
	w := datatest.New(t)
	w.DeletableTopic("kept")
	w.DeletableTopic("live")
	state := mirrorstate.Encode(mirrorstate.Topic{Mirror: "old", State: mirrorstate.Mirroring, SourceDeleted: true})
	w.Apply(&record.Config{ResourceType: int8(metadata.ResourceTopic), ResourceName: "kept", Name: mirrorstate.TopicKey, Value: new(string(state))})

	g := group.GroupOffsets{Group: "billing", Members: 1, Offsets: make([]group.FoundOffset, 2)}
	g.Offsets[0].Topic, g.Offsets[1].Topic = "kept", "live"
	got := appendProgress(nil, g, w.Image(), time.Now())
	markKeptInactive(got, w.Image())
	if len(got) != 2 || !got[0].inactive || got[1].inactive {
		t.Errorf("got %+v, want only the first topic inactive", got)
	}
}
