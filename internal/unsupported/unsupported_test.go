package unsupported

import (
	"testing"

	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
)

func TestOnlySomeConfigsChangeTheUses(t *testing.T) {
	img := metadata.Empty()
	for i, step := range []struct {
		kind       int8
		key, value string
		want       bool
	}{
		{metadata.ResourceTopic, "retention.ms", "1", false},
		{metadata.ResourceTopic, "retention.ms", "soon", true},
		{metadata.ResourceTopic, "retention.ms", "2", true}, // the use ends
		{metadata.ResourceTopic, "remote.storage.enable", "true", true},
		{metadata.ResourceTopic, "retention.ms", "3", false},
		{metadata.ResourceGroup, "consumer.session.timeout.ms", "soon", true},
		{metadata.ResourceBroker, "num.io.threads", "9", true},
		{metadata.ResourceClientMetrics, "interval.ms", "1000", true},
	} {
		delta := imagetest.Delta(t, img, &record.Config{ResourceType: step.kind, ResourceName: "1", Name: step.key, Value: &step.value})
		img = delta.Apply(int64(i), 1, 0)
		if got := MayChange(delta, img); got != step.want {
			t.Errorf("%s=%s: got %t, want %t", step.key, step.value, got, step.want)
		}
	}
}
