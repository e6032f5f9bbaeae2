package config

import (
	"net"
	"time"
)

// Telemetry is what the node shows of itself. Its keys are klamm's own.
type Telemetry struct {
	// MetricsListener (klamm.metrics.listener) is the HOST:PORT on which
	// Prometheus finds /metrics; no host is every address. Default: none.
	MetricsListener string
	// MetricsTLS (klamm.metrics.security.protocol) serves the metrics over HTTPS, with
	// the ssl.* keys of the listener MetricsListenerName. Default false.
	MetricsTLS bool
	// LagInterval (klamm.metrics.lag.interval.ms, 15 s) is the pause between two measurements
	// of the groups' lag. It is 0 if they are off, or if there is no MetricsListener.
	LagInterval time.Duration
	// MaxLagSeries (klamm.metrics.lag.max.series, 10,000) limits the pairs of group and topic.
	MaxLagSeries int
	// Profiles (klamm.metrics.pprof.enable) makes the metrics listener serve Go's profiles. Default false.
	Profiles bool
}

// MetricsProtocolKey is the key of Telemetry.MetricsTLS.
const MetricsProtocolKey = "klamm.metrics.security.protocol"

// MetricsListenerName is the name under which the metrics listener takes overrides.
const MetricsListenerName = "METRICS"

func (r *reader) telemetry() Telemetry {
	const key = "klamm.metrics.listener"
	if !r.set(key) {
		return Telemetry{}
	}
	address := trim(r.values[key].Value)
	if address == "" {
		return Telemetry{}
	}
	if _, port, err := net.SplitHostPort(address); err != nil || !isPort(port) {
		r.fail(key, "expected HOST:PORT, such as localhost:9404, or nothing for no metrics")
	}
	return Telemetry{
		MetricsListener: address,
		MetricsTLS:      r.text(MetricsProtocolKey) == "SSL",
		LagInterval:     r.ms("klamm.metrics.lag.interval.ms"),
		MaxLagSeries:    int(r.int32("klamm.metrics.lag.max.series")),
		Profiles:        r.flag("klamm.metrics.pprof.enable"),
	}
}
