package txn

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/broker/internal/txn/txnstate"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// The pause before a marker is sent again doubles from the minimum to the maximum. A change of
// the marker's partitions or of a broker ends it early.
const (
	minMarkerBackoff = 10 * time.Millisecond
	maxMarkerBackoff = time.Second
)

// A marker that is still unwritten markerWarningAge after the decision is logged, and then
// again every markerWarningInterval.
const (
	markerWarningAge      = 2 * time.Second
	markerWarningInterval = 30 * time.Second
)

// decision is a committed decision whose markers are being written.
type decision struct {
	txnstate.Markers
	shard     coordinator.Shard
	unwritten atomic.Int64 // partitions
}

// written counts n more partitions, and completes the transaction after the last.
func (d *decision) written(n int) {
	if d.unwritten.Add(int64(-n)) == 0 {
		d.shard.Tell(txnstate.MarkersWritten{TransactionalID: d.TransactionalID})
	}
}

// delivery is a decision's marker for some of its partitions.
type delivery struct {
	*decision
	partitions []protocol.TopicPartition
	backoff    wait.Backoff
	due        time.Time
	warnAt     time.Time // the next failure from then on is logged
}

func (d delivery) Key() int64  { return d.Producer.ID }
func (d delivery) Weight() int { return len(d.partitions) }

func (d delivery) marker() Marker {
	return Marker{
		Producer: d.Producer, Commit: d.Commit, CoordinatorEpoch: int32(d.shard.LeaderEpoch()),
		EpochBump: d.Version >= txnstate.EpochBumpVersion, Partitions: d.partitions,
	}
}

// markerSender sends markers to the partitions' leaders until they are written, or their
// shard has ended. A transactional ID has one decision at a time, which bounds its queues.
type markerSender struct {
	s       *Service
	batcher *peer.Batcher[int64, delivery]
	wake    chan struct{} // size 1: delayed has changed
	// generation counts the requests that have failed (late_markers.go).
	generation atomic.Int64

	mu      sync.Mutex
	delayed []delivery
}

func newMarkerSender(s *Service) *markerSender {
	m := &markerSender{s: s, wake: make(chan struct{}, 1)}
	m.batcher = peer.NewBatcher(s.cfg.Dial, m.sendBatch)
	return m
}

func (m *markerSender) send(shard coordinator.Shard, markers txnstate.Markers) {
	d := &decision{Markers: markers, shard: shard}
	d.unwritten.Store(int64(len(markers.Partitions)) + 1)
	m.route(delivery{
		decision: d, partitions: markers.Partitions,
		backoff: wait.NewBackoff(minMarkerBackoff, maxMarkerBackoff), warnAt: time.Now().Add(markerWarningAge),
	})
	d.written(1) // a transaction may have no partitions
}

// route splits a delivery by leader. A deleted partition needs no marker.
func (m *markerSender) route(d delivery) {
	img := m.s.image.Load()
	var leaders []protocol.NodeID
	led := make(map[protocol.NodeID][]protocol.TopicPartition)
	for _, tp := range d.partitions {
		p, ok := img.Partition(tp)
		if !ok {
			d.written(1)
			continue
		}
		if led[p.Leader] == nil {
			leaders = append(leaders, p.Leader)
		}
		led[p.Leader] = append(led[p.Leader], tp)
	}
	for _, leader := range leaders {
		d.partitions = led[leader]
		if leader == protocol.NoNode {
			m.retry(d, leader, protocol.ErrLeaderNotAvailable)
		} else {
			m.batcher.Add(leader, d)
		}
	}
}

func (m *markerSender) sendBatch(ctx context.Context, link *peer.Link, batch []delivery) {
	batch = slices.DeleteFunc(batch, func(d delivery) bool { return d.shard.Ended() })
	markers := make([]Marker, len(batch))
	for i, d := range batch {
		markers[i] = d.marker()
	}
	var codes [][]protocol.Error
	var err error
	switch b, ok := m.s.image.Load().Broker(link.Broker); {
	case len(batch) == 0:
	case link.Broker == m.s.cfg.Node:
		codes = m.s.WriteMarkers(markers)(ctx)
	case !ok || b.Fenced:
		err = protocol.ErrBrokerNotAvailable
	default:
		codes, err = m.request(ctx, link, markers)
	}
	for i, d := range batch {
		if err != nil {
			m.retry(d, link.Broker, err)
		} else {
			m.settle(d, link.Broker, codes[i])
		}
	}
}

// settle counts the partitions that have their marker, and retries the others.
func (m *markerSender) settle(d delivery, leader protocol.NodeID, codes []protocol.Error) {
	var failed []protocol.TopicPartition
	var failure error
	for i, tp := range d.partitions {
		switch codes[i] {
		case protocol.None:
		case protocol.ErrInvalidProducerEpoch:
			// The partition has moved on to a later epoch, so no retry can succeed. If another
			// coordinator has caused that, this shard can no longer commit anything.
			m.s.log.Warn().Str("transactional_id", d.TransactionalID).Str("topic", tp.Topic).Int32("partition", tp.Partition).
				Msg("skipped a transaction marker, because the partition has a later epoch of the producer")
		default:
			failed, failure = append(failed, tp), codes[i]
		}
	}
	if n := len(d.partitions) - len(failed); n > 0 {
		d.written(n)
	}
	d.partitions = failed
	if failure != nil {
		m.retry(d, leader, failure)
	}
}

func (m *markerSender) retry(d delivery, leader protocol.NodeID, err error) {
	now := time.Now()
	if !now.Before(d.warnAt) {
		d.warnAt = now.Add(markerWarningInterval)
		m.s.log.Warn().Err(err).Str("transactional_id", d.TransactionalID).Int32("leader", int32(leader)).
			Str("topic", d.partitions[0].Topic).Int32("partition", d.partitions[0].Partition).
			Msg("cannot write a transaction marker; retrying, and the transaction stays open until then")
	}
	d.due = now.Add(d.backoff.Next())
	m.mu.Lock()
	defer m.mu.Unlock()
	m.delayed = append(m.delayed, d)
	wait.Signal(m.wake)
}

// endBackoffs retries at once the markers that a metadata change may have unblocked: all if a
// broker has changed, and otherwise those with a partition whose leader or ISR has.
func (m *markerSender) endBackoffs(delta *metadata.Delta, img *metadata.Image) {
	brokerChanged := false
	for range delta.ChangedBrokers() {
		brokerChanged = true
	}
	changed := func(tp protocol.TopicPartition) bool {
		before, existed := delta.Base().Partition(tp)
		after, exists := img.Partition(tp)
		return existed != exists || (exists && (before.PartitionEpoch != after.PartitionEpoch || before.Leader != after.Leader))
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for i, d := range m.delayed {
		if brokerChanged || slices.ContainsFunc(d.partitions, changed) {
			m.delayed[i].due = time.Time{}
			m.delayed[i].backoff.Reset()
		}
	}
}

func (m *markerSender) runRetries(ctx context.Context) {
	for {
		select {
		case <-m.wake:
		case <-ctx.Done():
			return
		}
		for waiting := true; waiting && wait.Sleep(ctx, minMarkerBackoff); {
			var due []delivery
			due, waiting = m.takeDue(time.Now())
			for _, d := range due {
				if !d.shard.Ended() {
					m.route(d)
				}
			}
		}
	}
}

func (m *markerSender) takeDue(now time.Time) (due []delivery, waiting bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.delayed = slices.DeleteFunc(m.delayed, func(d delivery) bool {
		if d.due.After(now) {
			return false
		}
		due = append(due, d)
		return true
	})
	return due, len(m.delayed) > 0
}

// request is WriteMarkers on another broker. A partition that the response omits is retried.
func (m *markerSender) request(ctx context.Context, link *peer.Link, markers []Marker) ([][]protocol.Error, error) {
	req := kmsg.NewPtrWriteTxnMarkersRequest()
	for _, m := range markers {
		entry := kmsg.WriteTxnMarkersRequestMarker{
			ProducerID: m.Producer.ID, ProducerEpoch: m.Producer.Epoch, Committed: m.Commit, CoordinatorEpoch: m.CoordinatorEpoch,
		}
		if m.EpochBump {
			entry.TransactionVersion = txnstate.EpochBumpVersion
		}
		for topic, partitions := range protocol.ByTopic(m.Partitions) {
			entry.Topics = append(entry.Topics, kmsg.WriteTxnMarkersRequestMarkerTopic{Topic: topic, Partitions: partitions})
		}
		req.Markers = append(req.Markers, entry)
	}
	m.s.tagMarkers(req, m.generation.Load())
	resp, err := peer.Request[*kmsg.WriteTxnMarkersResponse](ctx, link, req)
	if err != nil {
		m.generation.Add(1)
		return nil, err
	}
	got := make(results[int64])
	for _, m := range resp.Markers {
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				got.set(m.ProducerID, t.Topic, p.Partition, p.ErrorCode)
			}
		}
	}
	codes := make([][]protocol.Error, len(markers))
	for i, m := range markers {
		codes[i] = got.of(m.Producer.ID, m.Partitions)
	}
	return codes, nil
}
