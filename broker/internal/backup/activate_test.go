package backup_test

import (
	"testing"
	"time"

	"github.com/klamm/klamm/broker/internal/buckettest"
)

func TestRefusedActivationIsReportedOnlyAfterControllersHadTimeToRegister(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b := c.Start(1)
		c.HasUnregisteredController.Store(true)
		c.Configure(buckettest.BackupOn)
		c.Pass(2 * time.Second)
		c.Must(b.Backup.Status().Failure.Err)
		c.Pass(3 * time.Second)
		c.WantError(b.Backup.Status().Failure.Err, "INVALID_UPDATE_VERSION")

		c.HasUnregisteredController.Store(false)
		c.NextPoint()
		c.Must(b.Backup.Status().Failure.Err)
	})
}

func TestBackupThatIsTurnedOffAfterARefusalDoesNotActivateTheStore(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		c.Start(1)
		c.HasUnregisteredController.Store(true)
		c.Configure(buckettest.BackupOn)
		c.Pass(time.Second)
		c.Configure("klamm.backup.interval.ms=0")
		c.HasUnregisteredController.Store(false)
		c.Pass(time.Minute)
		if _, isActive := c.Image().RemoteStore(); isActive {
			t.Error("the store is active, although the backup was turned off first")
		}
	})
}
