package broker

import (
	"context"
	"time"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/lag"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// LagConfig is what a broker needs to measure the lag of the groups that it coordinates.
type LagConfig struct {
	// Interval is the pause between two measurements. It must be positive.
	Interval time.Duration
	// MaxSeries limits the pairs of group and topic.
	MaxSeries int
	Replicas  *replica.Manager
	// Groups is the coordinator of __consumer_offsets.
	Groups *coordinator.Coordinator
	Shares *Shares
	// Dial connects to another broker's inter-broker listener.
	Dial func(ctx context.Context, broker protocol.NodeID) (PeerConn, error)
	// TopicConfig returns a topic's settings. If it is nil, the monitor assumes that every topic is
	// compacted, and reads more.
	TopicConfig func(img *metadata.Image, topic string) replica.TopicConfig
}

// LagMonitor measures how far groups are behind their topics.
type LagMonitor struct{ monitor *lag.Monitor }

// LagReport is the result of a measurement. A negative number of records or age is unknown.
type LagReport lag.Report

// NewLagMonitor returns a monitor. Its Run belongs to Config.Background.
func (b *Broker) NewLagMonitor(cfg LagConfig) *LagMonitor {
	return &LagMonitor{lag.New(lag.Config{
		Node: b.cfg.NodeID, Interval: cfg.Interval, MaxSeries: cfg.MaxSeries,
		Image: b.Image, Groups: cfg.Groups, Shares: cfg.Shares.service, Replica: cfg.Replicas.Partition, Dial: cfg.Dial,
		TopicConfig: cfg.TopicConfig,
	}, b.baseLog)}
}

// Run measures until ctx ends.
func (m *LagMonitor) Run(ctx context.Context) error { return m.monitor.Run(ctx) }

// Report returns the latest result without waiting, or false if there is no recent one.
func (m *LagMonitor) Report() (LagReport, bool) {
	report, ok := m.monitor.Report()
	return LagReport(report), ok
}
