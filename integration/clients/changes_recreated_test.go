//go:build integration

package clients

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

// TestJavaConsumersSkipRecordsOfARecreatedTopic prints how many running consumers miss the first
// records of a topic that was created again, if these are written at once and after a pause. That
// depends on timing, so it only fails if a consumer does not deliver later records.
func TestJavaConsumersSkipRecordsOfARecreatedTopic(t *testing.T) {
	harness.Soak(t)
	const rounds, consumers = 4, 6
	c, java := harness.StartLed(t, 2, changeSettings...), startJava(t)
	for _, pause := range []time.Duration{0, 3 * time.Second} {
		for _, kind := range []groupType{classic, consumer, streams} {
			var skipped atomic.Int32
			for round := range rounds {
				clients := make(map[string]func(*trial))
				for _, name := range clustertest.Numbered(fmt.Sprint(kind, "-", pause, "-", round), consumers) {
					clients[name] = func(r *trial) {
						m, _ := r.start(java.member, kind)
						r.apply()
						time.Sleep(pause)
						first := r.write(r.topic, 0, clustertest.Numbered("first", 3)...)
						m.probe(r.topic)
						if len(m.delivered(first)) < len(first) {
							skipped.Add(1)
						}
					}
				}
				runTogether(t, c, recreated, clients)
			}
			t.Logf("%d of %d %s members skipped records written after %v", skipped.Load(), rounds*consumers, kind, pause)
		}
	}
}
