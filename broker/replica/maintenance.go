package replica

import (
	"context"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
)

const (
	// maintenanceInterval is the time between retries of failed work, such as opening a replica.
	maintenanceInterval = time.Second
	// lossInterval is the time between scans of the recorded losses, while there are any. Their
	// copies expire, and an operator may remove them.
	lossInterval = 10 * time.Second
)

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

// runMaintenance does the manager's background disk work until ctx ends. It has its own goroutine,
// because ISR proposals must continue while a disk is slow.
func (m *Manager) runMaintenance(ctx context.Context) {
	ticker := time.NewTicker(maintenanceInterval)
	defer ticker.Stop()
	scanned := time.Now()
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.maintenance.wake:
		case <-ticker.C:
			m.retryOffline()
		}
		m.saveLosses()
		m.markComplete()
		m.syncAdded()
		m.saveBoots()
		if len(m.losses.saved()) > 0 && time.Since(scanned) >= lossInterval {
			m.readLosses()
			scanned = time.Now()
		}
	}
}
