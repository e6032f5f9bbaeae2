package replica

import (
	"context"
	"slices"
	"time"

	"github.com/klamm/klamm/broker/replica/internal/diskwork"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/metadata"
)

// maintenanceInterval is the time between retries of failed work, such as opening a replica.
const maintenanceInterval = time.Second

// postponedInterval is the time between attempts to apply postponed changes.
const postponedInterval = 10 * time.Millisecond

// maintenance is the work that waits for runMaintenance.
type maintenance struct {
	wake chan struct{} // size 1: one round does everything
	// complete are the replicas whose logs are still marked as incomplete.
	complete partitionSet[struct{}]
	// added are the replicas whose reassignment has completed, until their logs are synced.
	added partitionSet[struct{}]
	// syncing are the replicas of those two sets that have a job in syncs.
	syncing partitionSet[struct{}]
	syncs   diskwork.Pool
}

func (m *maintenance) notify() {
	wait.Signal(m.wake)
}

// queueSyncs queues the syncs that a replica's new role makes due, so that Apply does not wait for them.
func (m *maintenance) queueSyncs(p *Partition, log partitionLog, after *metadata.Partition, wasAdding bool) {
	if wasAdding && !slices.Contains(after.AddingReplicas, p.local) {
		m.added.add(p, struct{}{})
		m.notify()
	}
	if disk := log.local(); disk != nil && disk.Incomplete() && isInSync(after, p.local) {
		m.complete.add(p, struct{}{})
		m.notify()
	}
}

// runMaintenance does the manager's background disk work until ctx ends. It has its own goroutine,
// because ISR proposals must continue while a disk is slow.
func (m *Manager) runMaintenance(ctx context.Context) {
	tick := time.NewTimer(wait.UntilTick(maintenanceInterval))
	defer tick.Stop()
	defer m.maintenance.syncs.Wait()
	for {
		var postponedDue <-chan time.Time
		if !m.postponed.isEmpty() {
			postponedDue = time.After(postponedInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-postponedDue:
			m.applyPostponed()
			continue
		case <-m.maintenance.wake:
		case <-tick.C:
			tick.Reset(wait.UntilTick(maintenanceInterval))
			m.retryOffline()
		}
		m.applyPostponed()
		m.recovery.maintain(m.started.Load())
		m.startSyncs(ctx)
	}
}

// startSyncs gives each replica with a queued sync a job, so that a slow one delays no other.
func (m *Manager) startSyncs(ctx context.Context) {
	for _, p := range slices.Concat(sortedPartitions(m.maintenance.added.all()), sortedPartitions(m.maintenance.complete.all())) {
		if !m.maintenance.syncing.add(p, struct{}{}) {
			continue
		}
		m.maintenance.syncs.Go(func() error {
			defer m.maintenance.syncing.remove(p)
			if ctx.Err() == nil {
				m.runQueuedSyncs(p)
			}
			return nil
		})
	}
}

// runQueuedSyncs clears the mark of a replica that is in the ISR again, and syncs what an added replica
// has appended since it joined the ISR. A loss is recorded first, because the mark is its evidence.
func (m *Manager) runQueuedSyncs(p *Partition) {
	isComplete := m.maintenance.complete.has(p)
	p.mu.Lock()
	log, undecided := p.onlineLogLocked(), p.logMayChangeLocked()
	p.mu.Unlock()
	switch {
	case !isComplete:
	case log == nil:
		m.maintenance.complete.remove(p)
	case undecided || m.recovery.hasUnsavedLoss(p): // The mark is still needed as evidence.
	case log.MarkComplete() == nil:
		m.maintenance.complete.remove(p)
	}
	if m.maintenance.added.remove(p) && log != nil {
		_ = p.sync(log.LEO()) // an error takes the log directory offline
	}
}
