package metadata

import (
	"errors"
	"slices"
	"testing"

	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

func TestDigestIgnoresTheOrderWithinRegistrations(t *testing.T) {
	image := func(reversed bool, port uint16) *Image {
		endpoints := []record.Endpoint{{Name: "EXTERNAL", Port: port}, {Name: "INTERNAL", Port: 2}}
		features := []record.FeatureRange{{Name: "group.version", Max: 1}, {Name: "kraft.version", Max: 1}}
		dirs := []protocol.UUID{{1}, {2}}
		if reversed {
			slices.Reverse(endpoints)
			slices.Reverse(features)
			slices.Reverse(dirs)
		}
		delta := NewDelta(Empty())
		if err := errors.Join(
			delta.Replay(&record.RegisterBroker{BrokerID: 1, Endpoints: endpoints, Features: features, LogDirs: dirs, CordonedLogDirs: dirs}),
			delta.Replay(&record.RegisterController{ControllerID: 2, Endpoints: endpoints, Features: features}),
		); err != nil {
			t.Fatal(err)
		}
		return delta.Apply(1, 1, 0)
	}
	reversed := image(true, 1)
	if image(false, 1).Digest() != reversed.Digest() {
		t.Error("the order changes the digest")
	}
	if image(true, 3).Digest() == reversed.Digest() {
		t.Error("a port does not change the digest")
	}
	if b, _ := reversed.Broker(1); b.Endpoints[0].Name != "INTERNAL" {
		t.Error("the digest has reordered the image")
	}
}
