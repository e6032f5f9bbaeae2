package replica

import (
	"context"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/metadata"
)

// maintenanceInterval is the time between retries of failed work, such as opening a replica.
const maintenanceInterval = time.Second

// maintenance is the work that waits for runMaintenance.
type maintenance struct {
	wake chan struct{} // size 1: one round does everything
	// complete are the replicas whose logs are still marked as incomplete.
	complete partitionSet[struct{}]
	// added are the replicas whose reassignment has completed, until their logs are synced.
	added partitionSet[struct{}]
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
	ticker := time.NewTicker(maintenanceInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.maintenance.wake:
		case <-ticker.C:
			m.retryOffline()
		}
		m.recovery.maintain(m.started.Load())
		m.markComplete()
		m.syncAdded()
	}
}

// markComplete clears the marks of the replicas that are in the ISR again, which syncs their logs. A
// loss is recorded first, because the mark is its evidence.
func (m *Manager) markComplete() {
	for _, p := range sortedPartitions(m.maintenance.complete.all()) {
		p.mu.Lock()
		log, undecided := p.onlineLogLocked(), p.logMayChangeLocked()
		p.mu.Unlock()
		if log == nil || !undecided && !m.recovery.hasUnsavedLoss(p) && log.MarkComplete() == nil {
			m.maintenance.complete.remove(p)
		}
	}
}
