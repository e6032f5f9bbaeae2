package inspect

import (
	"testing"

	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/metadata/record"
)

func TestAMirrorIsPrintedByItsFields(t *testing.T) {
	text := string(mirrorstate.Encode(mirrorstate.Definition{Name: "old", ClusterID: "src", Topics: `shop\..*`, Paused: true}))
	var l line
	l.record(&record.Config{ResourceType: mirrorstate.ResourceType, ResourceName: "old", Name: mirrorstate.DefinitionKey, Value: &text}, nil)
	if want := ` configs/mirrors/old klamm.mirror.definition clusterId=src groups="" name=old paused=true topics=shop\..*`; l.String() != want {
		t.Errorf("got  %s\nwant %s", l.String(), want)
	}
}
