package quorum

import (
	"sync"

	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/telemetry"
)

// Metrics are those of the quorum. They are served before the member exists, so that an operator
// can watch a start.
type Metrics struct {
	Node *host.Node
	// Member returns nil until the member is open.
	Member func() Member
	rates  raftRates
}

// leadership returns the active controller as this node knows it.
func (g *Metrics) leadership() (protocol.NodeID, protocol.ControllerEpoch) {
	member := g.Member()
	if member == nil {
		return protocol.NoNode, 0
	}
	leader, _ := member.Leader()
	return leader, member.Epoch()
}

// Register adds the metrics. Those of the controller and of the cluster are 0 on a broker-only node.
func (g *Metrics) Register(m *telemetry.Metrics) {
	m.Collect(g.emitRaft, raftLeader, raftEpoch, raftState, raftVote, raftHighWatermark, raftLogEnd,
		raftAppendRate, raftFetchRate, raftCommitLatency, raftBytesIn, raftBytesOut, raftRequests, raftResponses)
	of := func(read func(*controllerRole) float64) func() float64 {
		return func() float64 {
			if c, ok := g.Member().(*controllerRole); ok {
				return read(c)
			}
			return 0
		}
	}
	m.Gauge("kafka_controller_kafkacontroller_activecontrollercount", "1 on the active controller, 0 elsewhere.",
		of(func(c *controllerRole) float64 {
			l, _ := c.engine.Leadership()
			return host.OneIf(l.Leading)
		}))
	m.Gauge("kafka_server_raft_metrics_current_leader", "Id of the active controller; -1 while there is none.",
		func() float64 {
			leader, _ := g.leadership()
			return float64(leader)
		})
	m.Gauge("kafka_server_raft_metrics_current_epoch", "Epoch of the active controller, or of the last one.",
		func() float64 {
			_, epoch := g.leadership()
			return float64(epoch)
		})
	const elections, fenced = "klamm_quorum_elections_by_evidence_total", "klamm_controller_fenced_brokers_total"
	m.Counter(elections, "Elections that this node started because the leader's process was gone.",
		of(func(c *controllerRole) float64 { return float64(c.engine.ElectionsByEvidence()) }))
	const help = "Brokers fenced by this controller, by cause: process exit (evidence), silence towards several nodes, or session timeout."
	m.Counter(fenced, help, of(func(c *controllerRole) float64 { return float64(c.controller.FencedByEvidence()) }), "by", "evidence")
	m.Counter(fenced, help, of(func(c *controllerRole) float64 { return float64(c.controller.FencedBySilence()) }), "by", "silence")
	m.Counter(fenced, help, of(func(c *controllerRole) float64 { return float64(c.controller.FencedByTimeout()) }), "by", "timeout")

	m.Counter("kafka_controller_controllerstats_electionfromeligibleleaderreplicas_total",
		"Elections from the eligible leader replicas seen by this controller. They lose no records.",
		of(func(c *controllerRole) float64 { return float64(c.controller.EligibleElections()) }))
	m.Counter("kafka_controller_controllerstats_uncleanleaderelections_total",
		"Unclean leader elections seen by this controller.",
		of(func(c *controllerRole) float64 { return float64(c.controller.UncleanElections()) }))

	m.Counter("kafka_controller_controllerstats_leaderelectionrateandtimems_count",
		"Partition leader elections seen by this controller.",
		of(func(c *controllerRole) float64 { return float64(c.controller.Elections()) }))

	counts := cachedCounts{offset: -1}
	for _, number := range []struct {
		name, help string
		of         func(metadata.Counts) int
	}{
		{"activebrokercount", "Brokers that are not fenced.", func(c metadata.Counts) int { return c.Active }},
		{"fencedbrokercount", "Brokers that are fenced.", func(c metadata.Counts) int { return c.Fenced }},
		{"globaltopiccount", "Topics.", func(c metadata.Counts) int { return c.Topics }},
		{"globalpartitioncount", "Partitions.", func(c metadata.Counts) int { return c.Partitions }},
		{"offlinepartitionscount", "Partitions without a leader.", func(c metadata.Counts) int { return c.Offline }},
		{"preferredreplicaimbalancecount", "Partitions not led by their preferred replica.", func(c metadata.Counts) int { return c.Imbalanced }},
	} {
		m.Gauge("kafka_controller_kafkacontroller_"+number.name, number.help, of(func(c *controllerRole) float64 {
			return float64(number.of(counts.of(c.Metadata.Replayer.Image())))
		}))
	}
}

// cachedCounts keeps the counts of one image, so that a scrape walks it only once.
type cachedCounts struct {
	mu     sync.Mutex
	offset int64 // of the image that was counted; images of one offset are the same
	counts metadata.Counts
}

func (c *cachedCounts) of(img *metadata.Image) metadata.Counts {
	c.mu.Lock()
	defer c.mu.Unlock()
	if img.Offset() != c.offset {
		c.offset, c.counts = img.Offset(), img.Count()
	}
	return c.counts
}
