package replica

import (
	"context"
	"encoding/binary"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// A replica that a reassignment replaces stops at once, but its log stays until the added
// replicas have its committed records on their disks. They sync when the reassignment completes,
// and the departing broker polls them. Without that evidence the log becomes a stray. Nothing is
// stored: a start sets aside every log that is not assigned to the broker.
//
// The poll is the tagged field wire.Synced of a ListOffsets partition. It holds the topic ID in a
// request. In a response it holds the offset below which the replica is synced, as an int64.

const (
	// writebackDelay is how long an added replica on Kafka or an earlier release, which reports no
	// sync, must keep running. Linux writes dirty pages within 35 s by default.
	writebackDelay = time.Minute
	// departureTimeout is how long a log waits for evidence before it becomes a stray.
	departureTimeout = 5 * time.Minute
	// The pause between two polls doubles from firstDeparturePoll to maxDeparturePoll.
	firstDeparturePoll, maxDeparturePoll = 10 * time.Millisecond, time.Second
)

// departures are the logs that wait for their deletion.
type departures struct {
	wake    chan struct{}                          // size 1: one poll covers all of them
	pending map[protocol.TopicPartition]*departure // guarded by Manager.applying
}

// departure is the log of a replica that a reassignment has replaced.
type departure struct {
	topicID       protocol.UUID
	highWatermark int64
	leaderEpoch   protocol.LeaderEpoch // in which the replica was removed
	since         time.Time
	// former are the replicas from before the reassignment. added holds what is known of the others.
	former []protocol.NodeID
	added  map[protocol.NodeID]*addedReplica
}

// addedReplica is a departing broker's view of a replica that replaces its own.
type addedReplica struct {
	epoch   protocol.BrokerEpoch
	since   time.Time // when this broker first saw it in the assignment
	durable bool
}

// departureVerdict is what becomes of a departing log.
type departureVerdict int8

const (
	departureWaits departureVerdict = iota
	departureDeleted
	departureStray
	departureReturned // the partition is assigned to this broker again, and uses the log
)

// maybeDepart makes a redundant replica's log wait for the added replicas, and reports whether it
// did. The caller holds applying.
func (m *Manager) maybeDepart(p *Partition, before, after *metadata.Partition) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if m.cfg.Healing.Request == nil || before == nil || p.log.LEO() == p.log.LogStartOffset() {
		return false
	}
	m.departures.pending[p.tp] = &departure{
		topicID: p.topicID, highWatermark: p.highWatermark, leaderEpoch: after.LeaderEpoch, since: time.Now(),
		former: slices.DeleteFunc(slices.Clone(before.Replicas), func(id protocol.NodeID) bool {
			return slices.Contains(before.AddingReplicas, id)
		}),
		added: map[protocol.NodeID]*addedReplica{},
	}
	wait.Signal(m.departures.wake)
	return true
}

// judge decides on a departing log of broker local, and updates the list of added replicas.
func (d *departure) judge(img *metadata.Image, tp protocol.TopicPartition, local protocol.NodeID, now time.Time) departureVerdict {
	t, exists := img.TopicByID(d.topicID)
	if !exists {
		return departureDeleted
	}
	state, ok := t.Partition(tp.Partition)
	switch {
	case ok && slices.Contains(state.Replicas, local):
		return departureReturned
	case !ok || state.UncleanEpoch > d.leaderEpoch:
		return departureStray
	}
	verdict := departureDeleted
	for _, id := range state.Replicas {
		if slices.Contains(d.former, id) || slices.Contains(state.AddingReplicas, id) {
			continue
		}
		b, registered := img.Broker(id)
		if registered && d.added[id] == nil {
			d.added[id] = &addedReplica{epoch: b.Epoch, since: now}
		}
		switch added := d.added[id]; {
		case added != nil && added.durable:
		case !registered || b.Epoch != added.epoch || now.Sub(d.since) > departureTimeout:
			return departureStray // a restart may have been a power loss
		default:
			verdict = departureWaits
		}
	}
	return verdict
}

// settleDepartures deletes or sets aside the departing logs that need not wait any longer. The
// caller holds applying.
func (m *Manager) settleDepartures(img *metadata.Image) {
	var deleted []protocol.TopicPartition
	strays, now := map[protocol.TopicPartition]bool{}, time.Now()
	for tp, d := range m.departures.pending {
		switch d.judge(img, tp, m.cfg.Node, now) {
		case departureWaits:
			continue
		case departureDeleted:
			deleted = append(deleted, tp)
		case departureStray:
			strays[tp] = true
			m.log.Warn().Str("topic", tp.Topic).Int32("partition", tp.Partition).
				Msg("keeping a reassigned replica as a stray, because the replicas that replace it are not known to have synced its records")
		case departureReturned:
		}
		delete(m.departures.pending, tp)
	}
	slices.SortFunc(deleted, protocol.TopicPartition.Compare)
	m.removeLogs(deleted, strays)
}

// runDepartures polls the added replicas while logs wait for them, until ctx ends.
func (m *Manager) runDepartures(ctx context.Context) {
	var due <-chan time.Time // nil while no log waits
	backoff := wait.NewBackoff(firstDeparturePoll, maxDeparturePoll)
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.departures.wake:
			backoff.Reset()
		case <-due:
		}
		due = nil
		if m.pollDepartures(ctx) {
			due = time.After(backoff.Next())
		}
	}
}

// pollDepartures asks the added replicas once, and reports whether a log still waits.
func (m *Manager) pollDepartures(ctx context.Context) (waiting bool) {
	began := time.Now()
	queries, asked := m.departureQueries()
	var durable []*addedReplica
	m.poller.Ask(ctx, m.cfg.Healing.Request, queries, func(id protocol.NodeID, tp protocol.TopicPartition, tags *kmsg.Tags) {
		q, ok := asked[replicaName{tp, id}]
		if !ok {
			return
		}
		report := wire.Synced.Value(tags)
		// A replica that reports no synced offset has its records on disk once the kernel has written them back.
		isDurable := began.Sub(q.added.since) >= writebackDelay
		if len(report) == 8 {
			isDurable = int64(binary.BigEndian.Uint64(report)) >= q.offset
		}
		if isDurable {
			durable = append(durable, q.added)
		}
	})
	m.applying.Lock()
	defer m.applying.Unlock()
	// A response may have come from a later incarnation of its broker, so look for restarts first.
	m.settleDepartures(m.image.Load())
	for _, added := range durable {
		added.durable = true
	}
	m.settleDepartures(m.image.Load())
	return len(m.departures.pending) > 0
}

// replicaName names one replica of a partition.
type replicaName struct {
	protocol.TopicPartition
	broker protocol.NodeID
}

// syncQuery is an added replica and the offset that it must have synced.
type syncQuery struct {
	added  *addedReplica
	offset int64
}

// departureQueries returns the questions for the running brokers whose evidence is missing.
func (m *Manager) departureQueries() (peer.Queries, map[replicaName]syncQuery) {
	m.applying.Lock()
	defer m.applying.Unlock()
	img := m.image.Load()
	queries, asked := peer.Queries{}, map[replicaName]syncQuery{}
	for tp, d := range m.departures.pending {
		var question kmsg.Tags
		wire.Synced.Set(&question, d.topicID[:])
		for id, added := range d.added {
			if b, ok := img.Broker(id); ok && !b.Fenced && !added.durable {
				queries.Add(id, tp, question)
				asked[replicaName{tp, id}] = syncQuery{added, d.highWatermark}
			}
		}
	}
	return queries, asked
}

// reportSynced responds to a departing broker's poll, if the request has one.
func (p *Partition) reportSynced(request, response *kmsg.Tags) {
	topicID := wire.Synced.Value(request)
	if len(topicID) != len(p.topicID) {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	synced := int64(-1)
	if p.log != nil && protocol.UUID(topicID) == p.topicID {
		synced = intactSyncedTo(p.log)
	}
	wire.Synced.Set(response, binary.BigEndian.AppendUint64(nil, uint64(synced)))
}

// intactSyncedTo returns the offset below which a log is synced and not known to be damaged.
func intactSyncedTo(log partitionLog) int64 {
	synced := log.FlushedTo()
	if disk := log.local(); disk != nil {
		if damage := disk.Damage(); len(damage) > 0 {
			return min(synced, damage[0].From)
		}
	}
	return synced
}

// isAdding reports whether a reassignment is adding this replica.
func (p *Partition) isAdding() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Contains(p.state.AddingReplicas, p.local)
}
