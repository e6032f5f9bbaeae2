package audit

import (
	"context"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/mirrorstate"
)

func TestChangeOfAMirrorIsRecordedByTheController(t *testing.T) {
	change := mirrorstate.Change{Mirror: "old", Paused: new(true), TopicChanges: []mirrorstate.TopicChange{{ID: "A", State: mirrorstate.Promoted}}}
	controller, broker := resources{}, resources{forwards: true}
	_ = change.Send(t.Context(), func(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
		controller.addAll(req)
		broker.addAll(req)
		return req.ResponseKind(), nil
	})
	if want := []string{"MIRROR:old paused", "MIRROR:old topic id A promoted"}; !slices.Equal(controller.names, want) || broker.count > 0 {
		t.Errorf("the controller records %q, and the broker %q", controller.names, broker.names)
	}
}
