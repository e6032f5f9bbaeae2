//go:build integration

package operations

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

// monitored is a cluster whose nodes keep their metrics ports across restarts.
type monitored struct {
	*harness.World
	listeners map[*harness.Node]string
}

// newMonitored gives each node of a stopped cluster a metrics listener.
func newMonitored(t *testing.T, c *harness.Cluster) *monitored {
	t.Helper()
	w := &monitored{harness.NewWorld(t, c, kgo.MetadataMinAge(100*time.Millisecond), kgo.RecordPartitioner(kgo.ManualPartitioner())), make(map[*harness.Node]string)}
	w.Patience, w.Pause = time.Minute, 20*time.Millisecond
	for _, n := range c.All() {
		w.listen(n)
	}
	return w
}

func (w *monitored) listen(n *harness.Node) {
	w.listeners[n] = "localhost:" + harness.FreePort(w.T)
	n.Configure("klamm.metrics.listener=" + w.listeners[n])
}

// shortSessions also turn the brokers' pings off.
var shortSessions = []string{"broker.session.timeout.ms=2500", "broker.heartbeat.interval.ms=200"}

// splitMonitored returns a stopped cluster of one controller and two brokers.
func splitMonitored(t *testing.T, settings ...string) *monitored {
	t.Helper()
	c := harness.StartSplit(t, []harness.Kind{harness.Klamm}, []harness.Kind{harness.Klamm, harness.Klamm}, settings...)
	clustertest.Kill(c.All()...)
	return newMonitored(t, c)
}

// awaitReady waits until the nodes are ready.
func (w *monitored) awaitReady(nodes ...*harness.Node) {
	w.T.Helper()
	for _, n := range nodes {
		harness.MustRun(w.T, "probe", "--wait", w.Patience.String(), w.listeners[n])
	}
}

// awaitUnready waits until a node gives the reason, and checks that it is live.
func (w *monitored) awaitUnready(n *harness.Node, reason string) {
	w.T.Helper()
	var last string
	w.Await("not ready: "+reason, func() bool {
		status, body := clustertest.Get("http://" + w.listeners[n] + "/readyz")
		if body != last {
			last = body
			w.T.Logf("%s: %d %s", w.listeners[n], status, strings.TrimSpace(body))
		}
		return status == http.StatusServiceUnavailable && strings.Contains(body, reason)
	})
	harness.MustRun(w.T, "probe", "--live", "--timeout", w.Patience.String(), w.listeners[n])
}

func (w *monitored) awaitMetric(n *harness.Node, series string, ok func(float64) bool) {
	w.T.Helper()
	w.Await(series+" at "+w.listeners[n], func() bool {
		all, _ := n.Metrics()
		value, found := all[series]
		return found && ok(value)
	})
}

func is(want float64) func(float64) bool { return func(v float64) bool { return v == want } }

func positive(v float64) bool { return v > 0 }
