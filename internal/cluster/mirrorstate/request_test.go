package mirrorstate

import (
	"testing"

	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

func TestAMirrorReservesItsNamesUntilAllTopicsArePromoted(t *testing.T) {
	for _, tt := range []struct {
		states []State
		paused bool
		want   string
	}{
		{nil, false, "old"},
		{nil, true, "old"},
		{[]State{Promoted, Closing}, false, "old"},
		{[]State{Promoted, Promoted}, false, ""},
	} {
		d := Definition{Name: "old", Topics: "[a-z_]+", Paused: tt.paused}
		records := []record.Record{
			&record.FeatureLevel{Name: Feature, Level: 1},
			&record.Config{ResourceType: ResourceType, ResourceName: d.Name, Name: DefinitionKey, Value: new(string(Encode(d)))},
		}
		for i, state := range tt.states {
			name, value := string(rune('a'+i)), string(Encode(Topic{Mirror: d.Name, State: state}))
			records = append(records, &record.Topic{Name: name, TopicID: protocol.UUID{byte(i + 1)}},
				&record.Config{ResourceType: metadata.ResourceTopic, ResourceName: name, Name: TopicKey, Value: &value})
		}
		delta := imagetest.Delta(t, metadata.Empty(), records...)
		reserver := Reservations(delta.Apply(0, 0, 0))
		for topic, want := range map[string]string{"orders": tt.want, "orders2": "", protocol.OffsetsTopic: ""} {
			if got := reserver(topic); got != want {
				t.Errorf("with topics in the states %v, %s is reserved by %q, want %q", tt.states, topic, got, want)
			}
		}
	}
}
