package node

import (
	"context"
	"fmt"
	"net"

	"github.com/klamm/klamm/broker"
	"github.com/klamm/klamm/cmd/internal/metricsport"
	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/internal/node/quorum"
)

// serveMetrics serves the metrics and health checks if klamm.metrics.listener is set. A later
// failure of that listener does not stop the node.
func (n *node) serveMetrics(ctx context.Context) (*host.Stage, error) {
	s, m, address := host.NewStage(ctx), n.Metrics, n.Config.Telemetry.MetricsListener
	if m == nil {
		return s, nil
	}
	if n.Config.Telemetry.Profiles {
		m.EnableProfiles()
	}
	ready := &readiness{n: n, stopping: ctx.Done()}
	m.Readiness(ready.check)
	n.registerMetrics(ready)
	quorumMetrics := &quorum.Metrics{Node: &n.Node, Member: n.quorumMember}
	quorumMetrics.Register(m)

	ln, moved, err := metricsport.Listen(ctx, address, n.Config.Startup.ImageDefaults)
	if err != nil {
		return nil, fmt.Errorf("%s: klamm.metrics.listener: %w", n.Config.File, err)
	}
	if moved {
		n.Log.Warn().Stringer("listener", ln.Addr()).
			Msg("another process has the image's metrics port, so this node serves its metrics on another one; set KAFKA_KLAMM_METRICS_LISTENER to choose it")
	}
	serve := m.Serve
	if config := n.Security.MetricsTLS(); config != nil {
		serve = func(ctx context.Context, ln net.Listener) error { return m.ServeTLS(ctx, ln, config) }
	}
	m.LogErrors(n.RequestLog)
	s.Run("metrics", func(ctx context.Context) error {
		if err := serve(ctx, ln); err != nil {
			n.Log.Error().Err(err).Str("listener", address).Msg("the metrics listener failed")
			n.Tasks.Report(failure.Task{Work: "serve its metrics", Step: "restart the node"}, err)
		}
		<-ctx.Done()
		return nil
	})
	s.Run("metrics sampler", quorumMetrics.Sample)
	n.Log.Info().Stringer("listener", ln.Addr()).Msg("serving metrics")
	return s, nil
}

// registerMetrics adds the metrics that exist from the start. Their names are those of Kafka's beans.
func (n *node) registerMetrics(ready *readiness) {
	m := n.Metrics
	m.Gauge("kafka_server_kafkaserver_brokerstate",
		"0 not running, 1 starting, 2 recovery, 3 running, 6 pending controlled shutdown, 7 shutting down.",
		func() float64 {
			if b := n.broker.Load(); b != nil {
				return float64(b.State())
			}
			return float64(broker.NotRunning)
		})
	m.Gauge("kafka_server_broker_metadata_metrics_last_applied_record_offset",
		"Offset of the last metadata record that the broker has acted on.",
		func() float64 {
			if b := n.broker.Load(); b != nil {
				return float64(b.Image().Offset())
			}
			return -1
		})
	m.Gauge("klamm_ready", "1 if /readyz reports the node as ready, and otherwise 0.", func() float64 { return host.OneIf(ready.check() == nil) })
	m.Collect(n.EmitVolume, host.ProblemCount, host.DirSize, host.DirFree)
	n.authorization.register(m)
	n.registerRequests(m)
	n.registerTurns(m)
	n.registerIO(m)
	registerSecurity(m, n.Security)
}

// registerOpenedMetrics adds the metrics that need the metadata log.
func (n *node) registerOpenedMetrics() {
	registerQuotas(n.Metrics, n.Quotas)
	n.Metrics.Labelled("klamm_metadata_snapshot_digest",
		"Offset of the last metadata snapshot that this process wrote. At one offset the digest is the same on every node.", "digest",
		func() (string, float64, bool) {
			d, ok := n.Metadata.Replayer.Digest()
			return d.Sum, float64(d.Offset), ok
		})
}
