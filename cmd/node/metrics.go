package node

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"

	"github.com/klamm/klamm/broker"
	"github.com/klamm/klamm/cmd/internal/security"
	"github.com/klamm/klamm/internal/request/clientquota"
	"github.com/klamm/klamm/metadata/follower"
	"github.com/klamm/klamm/metadata/replay"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
	"github.com/klamm/klamm/telemetry"
)

// gauges are what the metrics ask, each nil until it is there: metrics are
// served from the start on, so that a start can be watched.
type gauges struct {
	broker   atomic.Pointer[broker.Broker]
	half     atomic.Pointer[brokerHalf] // once its logs are loaded
	lag      atomic.Pointer[broker.LagMonitor]
	quorum   atomic.Pointer[quorum]
	follower atomic.Pointer[follower.Follower] // where there is no quorum
	quotas   atomic.Pointer[clientquota.Quotas]
	replayer atomic.Pointer[replay.Replayer]
	security atomic.Pointer[security.Security]

	authorization atomic.Pointer[authorization]
	raftRates     raftRates

	// These are set before the metrics are served.
	connections map[protocol.ListenerKind]*server.Connections
	latencies   map[protocol.ListenerKind]*server.Latencies
	readiness   *readiness
}

// collect registers families that the broker emits once it has loaded its logs.
func (g *gauges) collect(m *telemetry.Metrics, read func(*brokerHalf, telemetry.Emit), families ...*telemetry.Family) {
	m.Collect(func(emit telemetry.Emit) {
		if h := g.half.Load(); h != nil {
			read(h, emit)
		}
	}, families...)
}

// serveMetrics serves the metrics and health checks where the configuration names a listener
// (klamm.metrics.listener). A listener that fails later costs the metrics, not
// the node.
func (n *node) serveMetrics(ctx context.Context, version string) (*stage, error) {
	s := newStage(ctx)
	address := n.cfg.Telemetry.MetricsListener
	if address == "" {
		return s, nil
	}
	m := telemetry.New(version)
	n.gauges.connections, n.gauges.latencies = n.connections, n.latencies
	n.gauges.readiness = &readiness{n: n, stopping: ctx.Done()}
	n.gauges.register(m)
	m.Readiness(n.gauges.readiness.check)
	var lc net.ListenConfig
	ln, err := lc.Listen(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("%s: klamm.metrics.listener: %w", n.cfg.File, err)
	}
	serve := m.Serve
	if config := n.security.MetricsTLS(); config != nil {
		serve = func(ctx context.Context, ln net.Listener) error { return m.ServeTLS(ctx, ln, config) }
	}
	m.LogErrors(n.asked)
	s.run("metrics", func(ctx context.Context) error {
		if err := serve(ctx, ln); err != nil {
			n.log.Error().Err(err).Str("listener", address).Msg("the metrics listener failed")
		}
		<-ctx.Done()
		return nil
	})
	s.run("metrics sampler", n.gauges.sampleRaft)
	n.log.Info().Stringer("listener", ln.Addr()).Msg("serving metrics")
	return s, nil
}

// register names every number of the node. Names are those of Kafka's beans.
func (g *gauges) register(m *telemetry.Metrics) {
	m.Gauge("kafka_server_kafkaserver_brokerstate",
		"0 not running, 1 starting, 2 recovery, 3 running, 6 pending controlled shutdown, 7 shutting down.",
		func() float64 {
			if b := g.broker.Load(); b != nil {
				return float64(b.State())
			}
			return float64(broker.NotRunning)
		})
	m.Gauge("klamm_ready", "1 if /readyz reports the node as ready, and otherwise 0.", func() float64 { return oneIf(g.readiness.check() == nil) })
	g.registerAuthorization(m)
	g.registerQuotas(m)
	g.registerQuorum(m)
	g.registerRaft(m)
	g.registerIO(m)
	g.registerReplicas(m)
	g.registerCleaner(m)
	g.registerHealing(m)
	g.registerProblems(m)
	g.registerGroups(m)
	g.registerLag(m)
	g.registerShares(m)
	g.registerTransactions(m)
	g.registerSecurity(m)
	m.Gauge("kafka_server_broker_metadata_metrics_last_applied_record_offset",
		"Offset of the last metadata record that the broker has acted on.",
		func() float64 {
			if b := g.broker.Load(); b != nil {
				return float64(b.Image().Offset())
			}
			return -1
		})
	m.Labelled("klamm_metadata_snapshot_digest",
		"Offset of the last metadata snapshot that this process wrote. At one offset the digest is the same on every node.", "digest",
		func() (string, float64, bool) {
			r := g.replayer.Load()
			if r == nil {
				return "", 0, false
			}
			d, ok := r.Digest()
			return d.Sum, float64(d.Offset), ok
		})
}
