//go:build integration

package operations

import (
	"testing"
	"time"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// The console keeps one client for as long as it runs.
func TestClientOutlastsTheBrokerThatRespondedFirst(t *testing.T) {
	t.Parallel()
	w := harness.NewWorld(t, harness.StartLed(t, 2))
	w.CreateOn("t", []int32{1})
	w.AwaitISR("t", 1)
	first, second := w.Node(2).Address, w.Node(1).Address
	connect := func(servers ...string) *admin.Client {
		c, err := admin.New(admin.Config{Servers: servers, Timeout: time.Minute})
		check.NoError(t, err)
		t.Cleanup(c.Close)
		if _, err := c.Brokers(w.Within()); err != nil {
			t.Fatal(err)
		}
		return c
	}
	listed, advertised, producer := connect(first, second), connect(first), connect(first, second)
	if _, err := producer.Topics(w.Within()); err != nil {
		t.Fatal(err)
	}
	w.Node(2).Kill()

	if _, err := listed.Brokers(w.Within()); err != nil {
		t.Errorf("with a second bootstrap address: %v", err)
	}
	if _, err := advertised.Brokers(w.Within()); err != nil {
		t.Errorf("with one bootstrap address: %v", err)
	}
	records := make(chan admin.Record, 1)
	records <- admin.Record{Value: []byte("a")}
	close(records)
	if count, err := producer.Produce(w.Within(), admin.ProduceOptions{Topic: "t"}, records); err != nil || count != 1 {
		t.Errorf("Produce: %d records, %v", count, err)
	}
}
