package config

import "net"

// Telemetry is what the node shows of itself. Its keys are klamm's own.
type Telemetry struct {
	// MetricsListener (klamm.metrics.listener) is the HOST:PORT on which
	// Prometheus finds /metrics; no host is every address. Default: none.
	MetricsListener string
	// MetricsTLS (klamm.metrics.security.protocol) serves the metrics over HTTPS, with
	// the ssl.* keys of the listener MetricsListenerName. Default false.
	MetricsTLS bool
}

// MetricsListenerName is the name under which the metrics listener takes overrides.
const MetricsListenerName = "METRICS"

func (r *reader) telemetry() Telemetry {
	const key = "klamm.metrics.listener"
	if !r.set(key) {
		return Telemetry{}
	}
	address := trim(r.values[key].Value)
	if _, port, err := net.SplitHostPort(address); address != "" && (err != nil || !isPort(port)) {
		r.fail(key, "expected HOST:PORT, such as localhost:9404, or nothing for no metrics")
	}
	return Telemetry{MetricsListener: address, MetricsTLS: address != "" && r.text("klamm.metrics.security.protocol") == "SSL"}
}
