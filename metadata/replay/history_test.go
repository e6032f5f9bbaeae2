package replay

import (
	"testing"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

func TestOneSharedRandomIDProvesACommonHistory(t *testing.T) {
	imageWith := func(topic, broker, controller byte) *metadata.Image {
		delta := metadata.NewDelta(metadata.Empty())
		for _, r := range []record.Record{
			&record.Topic{Name: "t", TopicID: protocol.UUID{topic}},
			&record.RegisterBroker{BrokerID: 1, IncarnationID: protocol.UUID{broker}},
			&record.RegisterController{ControllerID: 2, IncarnationID: protocol.UUID{controller}},
		} {
			if err := delta.Replay(r); err != nil {
				t.Fatal(err)
			}
		}
		return delta.Apply(2, 1, 0)
	}
	for name, c := range map[string]struct {
		snapshot *metadata.Image
		want     bool
	}{
		"a topic":                     {imageWith(1, 2, 2), true},
		"a broker's registration":     {imageWith(2, 1, 2), true},
		"a controller's registration": {imageWith(2, 2, 1), true},
		"only names and node IDs":     {imageWith(2, 2, 2), false},
	} {
		if got := areRelated(imageWith(1, 1, 1), c.snapshot); got != c.want {
			t.Errorf("images that share %s are related: %t, want %t", name, got, c.want)
		}
	}
}
