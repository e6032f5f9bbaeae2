package node

import (
	"context"

	"github.com/klamm/klamm/broker"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
	"github.com/klamm/klamm/telemetry"
)

var (
	lagRecords = gaugeOf("klamm_group_lag_records", "Offsets from a group's oldest unconsumed record to the high watermark, summed over a topic's partitions.")
	lagSeconds = gaugeOf("klamm_group_lag_seconds", "Age of a group's oldest unconsumed record in a topic; 0 without lag.")
	lagOmitted = gaugeOf("klamm_group_lag_omitted", "Pairs of group and topic that lack a lag metric, by reason.")
)

// runLag measures the lag of this broker's groups, if metrics are on.
func (h *brokerHalf) runLag(ctx context.Context) error {
	cfg := h.n.cfg.Telemetry
	if cfg.LagInterval == 0 {
		<-ctx.Done()
		return nil
	}
	dial := h.peerDialer("lag", client.Config{Serial: true})
	monitor := h.broker.NewLagMonitor(broker.LagConfig{
		Interval: cfg.LagInterval, MaxSeries: cfg.MaxLagSeries, Replicas: h.replicas, Groups: h.groups, Shares: h.shares,
		Dial: func(ctx context.Context, id protocol.NodeID) (broker.PeerConn, error) { return dial(ctx, id) },
	})
	h.n.gauges.lag.Store(monitor)
	return monitor.Run(ctx)
}

func (g *gauges) registerLag(m *telemetry.Metrics) {
	m.Collect(func(emit telemetry.Emit) {
		if monitor := g.lag.Load(); monitor != nil {
			emitLag(monitor, emit)
		}
	}, lagRecords, lagSeconds, lagOmitted)
}

func emitLag(monitor *broker.LagMonitor, emit telemetry.Emit) {
	report, ok := monitor.Report()
	if !ok {
		return
	}
	unknown := 0
	for _, l := range report.Lags {
		if l.Records >= 0 {
			emit(lagRecords, float64(l.Records), "group", l.Group, "topic", l.Topic)
		}
		if l.Age >= 0 {
			emit(lagSeconds, l.Age.Seconds(), "group", l.Group, "topic", l.Topic)
		} else {
			unknown++
		}
	}
	emit(lagOmitted, float64(report.OverLimit), "reason", "limit")
	emit(lagOmitted, float64(unknown), "reason", "unknown")
}
