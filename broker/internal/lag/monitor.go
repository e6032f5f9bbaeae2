package lag

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/broker/internal/share"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// Limits of one measurement.
const (
	// readTimeout bounds all reads together.
	readTimeout = 10 * time.Second
	// maxDelay is how long a result is served beyond the interval. It covers two measurements.
	maxDelay = 30 * time.Second
	// maxReadBytes bounds the records that are read. Beyond it, ages are unknown.
	maxReadBytes = 128 << 20
	// maxPositions bounds the pairs of group and partition.
	maxPositions = 250_000
	// maxGroupIDBytes bounds a label, and so the size of a scrape.
	maxGroupIDBytes = 1024
)

const (
	// inactiveAfter is how long after its last member and its last commit a group becomes inactive.
	// An inactive group has no age, so it costs no reads and causes no alert.
	inactiveAfter = 24 * time.Hour
	// recheckRounds is the number of measurements after which a record of a compacted topic is read again.
	recheckRounds = 40
)

// Unknown is the value of Lag.Records or Lag.Age that could not be measured.
const Unknown = -1

// Lag is that of a group in one topic: the sum of its partitions' records, and their highest age.
type Lag struct {
	Group, Topic string
	Records      int64
	Age          time.Duration
	// Inactive is set if the group has had no member and no commit for a day. Its age is then Unknown.
	Inactive bool
}

// Report is the result of a measurement.
type Report struct {
	Lags []Lag
	// OverLimit counts the pairs of group and topic that were not measured.
	OverLimit int
}

// Config is what a Monitor is made from.
type Config struct {
	Node     protocol.NodeID
	Interval time.Duration
	// MaxSeries limits the pairs of group and topic.
	MaxSeries int
	Image     func() *metadata.Image
	Groups    *coordinator.Coordinator
	Shares    *share.Service
	Replica   func(topicID protocol.UUID, partition int32) (*replica.Partition, bool)
	Dial      peer.Dial
	// TopicConfig tells which topics are compacted. If it is nil, all may be.
	TopicConfig func(img *metadata.Image, topic string) replica.TopicConfig
}

// Monitor measures the lag of the groups that a broker coordinates.
type Monitor struct {
	cfg    Config
	log    zerolog.Logger
	latest atomic.Pointer[measurement]

	// These belong to Run.
	leaders map[protocol.NodeID]*remoteLeader // keeps the connections between measurements
	// previous holds the searches of the last measurement, and round counts the measurements.
	previous map[protocol.TopicPartition]*partition
	round    int64
}

type measurement struct {
	Report
	began time.Time
}

// New returns a monitor that reports nothing until Run has measured.
func New(cfg Config, log zerolog.Logger) *Monitor {
	return &Monitor{cfg: cfg, log: log.With().Str("component", "lag").Logger(), leaders: make(map[protocol.NodeID]*remoteLeader)}
}

// Run measures until ctx ends.
func (m *Monitor) Run(ctx context.Context) error {
	defer m.closeLeadersExcept(nil)
	defer m.latest.Store(nil)
	for failedBefore := false; wait.Sleep(ctx, m.cfg.Interval); {
		began := time.Now()
		report, err := m.measure(ctx)
		m.latest.Store(&measurement{report, began})
		// A single failure is normal while a leader changes.
		if err != nil && failedBefore {
			failure.Warn(ctx, m.log).Err(err).Msg("cannot measure the lag of some groups")
		}
		failedBefore = err != nil
	}
	return nil
}

// Report returns the latest result, without the groups that have since moved to another
// coordinator. It reports false if there is none, or if the next one is overdue.
func (m *Monitor) Report() (Report, bool) {
	latest := m.latest.Load()
	if latest == nil || time.Since(latest.began) > m.cfg.Interval+maxDelay {
		return Report{}, false
	}
	img, report := m.cfg.Image(), latest.Report
	report.Lags = slices.DeleteFunc(slices.Clone(report.Lags), func(l Lag) bool { return !m.coordinates(img, l.Group) })
	return report, true
}

func (m *Monitor) coordinates(img *metadata.Image, group string) bool {
	topic, ok := img.Topic(protocol.OffsetsTopic)
	if !ok {
		return false
	}
	p, ok := topic.Partition(coordinator.PartitionOf(group, topic.NumPartitions()))
	return ok && p.Leader == m.cfg.Node
}

// measure returns a report even with an error, which says why some values are unknown.
func (m *Monitor) measure(ctx context.Context) (Report, error) {
	// Positions are listed first, so none is beyond a high watermark that is read later.
	img := m.cfg.Image()
	all := m.listPositions(ctx, img)
	selected := withinLimits(all, m.cfg.MaxSeries)
	report := Report{OverLimit: len(all) - len(selected)}
	selected = m.addShareOffsets(ctx, selected)
	partitions, byLeader := m.plan(img, selected)
	err := m.readAll(ctx, byLeader)
	for _, p := range selected {
		report.Lags = append(report.Lags, sum(p, partitions))
	}
	return report, err
}

// plan returns the searches of each partition that has a position and a leader. They continue
// those of the previous measurement.
func (m *Monitor) plan(img *metadata.Image, selected []progress) (map[protocol.TopicPartition]*partition, map[protocol.NodeID][]*partition) {
	searches, compacted := make(map[protocol.TopicPartition][]search), make(map[string]bool)
	for i, p := range selected {
		if _, ok := compacted[p.topic.Name]; !ok {
			compacted[p.topic.Name] = m.cfg.TopicConfig == nil || m.cfg.TopicConfig(img, p.topic.Name).Compacted
		}
		for _, position := range p.positions {
			tp := protocol.TopicPartition{Topic: p.topic.Name, Partition: position.Partition}
			searches[tp] = append(searches[tp], search{position: position.Offset, wave: waveOf(p, i)})
		}
	}
	partitions, byLeader := make(map[protocol.TopicPartition]*partition), make(map[protocol.NodeID][]*partition)
	for tp, searches := range searches {
		state, ok := img.Partition(tp)
		if !ok || state.Leader == protocol.NoNode {
			continue
		}
		topic, _ := img.Topic(tp.Topic)
		p := newPartition(tp, topic.ID, state.LeaderEpoch, searches)
		p.inherit(m.previous[tp])
		if compacted[tp.Topic] {
			p.recheck(m.round)
		}
		partitions[tp], byLeader[state.Leader] = p, append(byLeader[state.Leader], p)
	}
	m.previous = partitions
	m.round++
	return partitions, byLeader
}

func (m *Monitor) readAll(ctx context.Context, byLeader map[protocol.NodeID][]*partition) error {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	m.closeLeadersExcept(byLeader)
	var readers []*reader
	for _, id := range slices.Sorted(maps.Keys(byLeader)) {
		readers = append(readers, &reader{from: m.leader(id), partitions: byLeader[id]})
	}
	return runReaders(ctx, readers, maxReadBytes)
}

func (m *Monitor) leader(id protocol.NodeID) leader {
	if id == m.cfg.Node {
		return localLeader(m.cfg.Replica)
	}
	if m.leaders[id] == nil {
		m.leaders[id] = &remoteLeader{peer.Link{Broker: id, Dial: m.cfg.Dial}}
	}
	return m.leaders[id]
}

func (m *Monitor) closeLeadersExcept(used map[protocol.NodeID][]*partition) {
	for id, l := range m.leaders {
		if used[id] == nil {
			l.link.Close()
			delete(m.leaders, id)
		}
	}
}

// sum returns a group's lag in a topic. A value is unknown if it is for any partition.
func sum(p progress, partitions map[protocol.TopicPartition]*partition) Lag {
	unknown := Lag{Group: p.group, Topic: p.topic.Name, Records: Unknown, Age: Unknown, Inactive: p.inactive}
	if p.unknown {
		return unknown
	}
	total := Lag{Group: p.group, Topic: p.topic.Name, Inactive: p.inactive}
	for _, position := range p.positions {
		search := partitions[protocol.TopicPartition{Topic: p.topic.Name, Partition: position.Partition}]
		if search == nil {
			return unknown
		}
		records, age := search.lag(position)
		if records == Unknown {
			return unknown
		}
		total.Records += records
		if p.inactive || age == Unknown || total.Age == Unknown {
			total.Age = Unknown
		} else {
			total.Age = max(total.Age, age)
		}
	}
	return total
}
