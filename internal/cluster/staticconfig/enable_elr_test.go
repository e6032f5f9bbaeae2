package staticconfig

import (
	"strings"
	"testing"

	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
)

func TestEnablingELRThatLowersTheMinimumIsDescribed(t *testing.T) {
	for _, c := range []struct{ controller, broker, forAll, forOne, want string }{
		{controller: "1", broker: "2", want: "is 2 on node [1], but enabling eligible leader replicas lowers it to 1"},
		{controller: "2", broker: "2"},
		{controller: "1", broker: "2", forAll: "2"},
		{controller: "1", broker: "1", forAll: "2", forOne: "3", want: "lowers it to 2 for all brokers; first run klamm config set brokers min.insync.replicas=3"},
	} {
		records := []record.Record{
			&record.RegisterBroker{BrokerID: 1, Features: Features(map[string]string{minISRKey: c.broker})},
			&record.RegisterController{ControllerID: 9, Features: Features(map[string]string{minISRKey: c.controller})},
		}
		for name, value := range map[string]string{"": c.forAll, "1": c.forOne} {
			if value != "" {
				records = append(records, &record.Config{ResourceType: metadata.ResourceBroker, ResourceName: name, Name: minISRKey, Value: &value})
			}
		}
		delta := imagetest.Delta(t, metadata.Empty(), records...)
		if got := LoweredByELR(delta.Apply(5, 1, 0)); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
