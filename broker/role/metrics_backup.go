package role

import (
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/telemetry"
)

var (
	backupAge    = host.Gauge("klamm_backup_age_seconds", "Age of the newest atomic recovery point that this broker knows.")
	backupPoints = host.Counter("klamm_backup_points_total", "Recovery points that this broker has taken.")
	backupHold   = host.Gauge("klamm_backup_last_hold_seconds", "How long the last recovery point paused this broker's transaction coordinators.")
	backupLost   = host.Counter("klamm_backup_lost_objects_total", "Objects of the backup that this broker has found missing, archived or damaged.")
)

func (s *services) emitBackup(emit telemetry.Emit) {
	b := s.backupState()
	if b.Interval == 0 || !b.hasBucket {
		return
	}
	emit(backupAge, max(b.age().Seconds(), 0))
	emit(backupPoints, float64(b.AtomicPoints), "kind", "atomic")
	emit(backupPoints, float64(b.PartialPoints), "kind", "partial")
	emit(backupHold, b.LastHold.Seconds())
	emit(backupLost, float64(b.LostObjects))
}
