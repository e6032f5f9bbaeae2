package node

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
	"github.com/klamm/klamm/telemetry"
)

var (
	requestCount = host.Counter("kafka_network_requestmetrics_requests_total", "Requests by API and version.")
	errorCount   = host.Counter("kafka_network_requestmetrics_errors_total", "Error codes in responses, including NONE.")
	requestTimes = []*telemetry.Family{
		server.QueueTime:  host.Gauge("kafka_network_requestmetrics_requestqueuetimems", "Time before a request is handled."),
		server.LocalTime:  host.Gauge("kafka_network_requestmetrics_localtimems", "Time to handle a request."),
		server.RemoteTime: host.Gauge("kafka_network_requestmetrics_remotetimems", "Time that a request waits for replicas or records."),
		server.TotalTime:  host.Gauge("kafka_network_requestmetrics_totaltimems", "Time until the response can be written."),
	}
)

// quantileLabels has the quantiles of Kafka's histograms, spelled as by the JMX exporter.
var quantileLabels = map[float64]string{0.5: "0.50", 0.75: "0.75", 0.95: "0.95", 0.98: "0.98", 0.99: "0.99", 0.999: "0.999"}

func (n *node) registerRequests(m *telemetry.Metrics) {
	m.Histograms("klamm_request_duration_seconds", "Time from a complete request until its response can be written.",
		server.LatencyBounds(), func(emit telemetry.EmitHistogram) {
			for kind, latencies := range n.latencies {
				for l := range latencies.All() {
					emit(l.Counts, l.Seconds, "role", kind.String(), "request", l.Request)
				}
			}
		})
	m.Collect(func(emit telemetry.Emit) {
		for kind, latencies := range n.latencies {
			emitRequests(emit, kind.String(), latencies)
		}
	}, append([]*telemetry.Family{requestCount, errorCount}, requestTimes...)...)
}

func emitRequests(emit telemetry.Emit, role string, l *server.Latencies) {
	l.EachRequestCount(func(request string, version int16, count uint64) {
		emit(requestCount, float64(count), "role", role, "request", request, "version", strconv.Itoa(int(version)))
	})
	l.EachErrorCount(func(request string, code protocol.Error, count uint64) {
		emit(errorCount, float64(count), "role", role, "request", request, "error", errorLabel(code))
	})
	quantiles := slices.Sorted(maps.Keys(quantileLabels))
	l.EachQuantile(time.Now(), quantiles, func(request string, phase server.Phase, q float64, d time.Duration) {
		millis := float64(d) / float64(time.Millisecond)
		emit(requestTimes[phase], millis, "role", role, "request", request, "quantile", quantileLabels[q])
	})
}

// errorLabel returns Kafka's current name of a code. Package protocol has an older name for one.
func errorLabel(code protocol.Error) string {
	if code == protocol.ErrNotLeaderForPartition {
		return "NOT_LEADER_OR_FOLLOWER"
	}
	return code.Error()
}
