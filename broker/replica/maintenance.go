package replica

import (
	"context"
	"time"
)

// maintenanceInterval is the time between two attempts to open an offline replica.
const maintenanceInterval = time.Second

// runMaintenance does the manager's periodic disk work until ctx ends. It is apart from the
// ISR proposals, which must go on while a disk is slow.
func (m *Manager) runMaintenance(ctx context.Context) {
	ticker := time.NewTicker(maintenanceInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		m.retryOffline()
	}
}
