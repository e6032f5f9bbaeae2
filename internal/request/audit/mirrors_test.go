package audit

import (
	"context"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/metadata"
)

func TestChangeOfAMirrorIsRecordedByTheController(t *testing.T) {
	pause := mirrorstate.Change{Mirror: "old", Paused: new(true), TopicChanges: []mirrorstate.TopicChange{{ID: "A", State: mirrorstate.Promoted}}}
	controller, broker := change{image: metadata.Empty}, change{onBroker: true}
	_ = pause.Send(t.Context(), func(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
		controller.describe(req)
		broker.describe(req)
		return req.ResponseKind(), nil
	})
	if want := []string{"MIRROR:old paused", "MIRROR:old topic id A promoted"}; !slices.Equal(controller.resources.items, want) || broker.resources.count > 0 {
		t.Errorf("the controller records %q, and the broker %q", controller.resources.items, broker.resources.items)
	}
}
