package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
)

// BackupIntervalKey is the config of the brokers that turns the backup on: the time between two points.
const BackupIntervalKey = "klamm.backup.interval.ms"

// CheckBuckets fails unless each running broker has a bucket. The partitions of another would have no backup.
func (c *Client) CheckBuckets(ctx context.Context) error {
	status, err := c.RemoteStatus(ctx)
	if err != nil {
		return err
	}
	brokers, err := c.Brokers(ctx)
	for _, b := range brokers {
		if _, has := status.URLs[b.ID]; !has && !b.Fenced {
			return fmt.Errorf("broker %d has no bucket, or does not respond; it needs remote.log.storage.system.enable=true and klamm.remote.url (docs/tiered-storage.md)", b.ID)
		}
	}
	return err
}

// ErrNoBackup is the error of AwaitPoint for a cluster that takes no recovery points.
var ErrNoBackup = errors.New("the backup is off; klamm backup enable turns it on")

// AwaitPoint returns the time of an atomic recovery point that has all that was committed before the
// call. That takes up to two intervals and the uploads. It gives up after the limit, or for 0 after
// three intervals and five minutes.
func (c *Client) AwaitPoint(ctx context.Context, limit time.Duration) (time.Time, error) {
	var watch pointWatch
	for began := time.Now(); ; {
		status, err := c.RemoteStatus(ctx)
		switch {
		case err != nil && (!watch.begun || isFinal(err)):
			return time.Time{}, err
		case err != nil: // the wait outlasts a broker's restart
		case status.Backup != nil && status.Backup.IntervalMs > 0:
			if watch.covers(status.Backup.NewestMs, status.Backup.AtomicMs, began.UnixMilli()) {
				return time.UnixMilli(status.Backup.AtomicMs).UTC(), nil
			}
			if limit == 0 {
				limit = 3*time.Duration(status.Backup.IntervalMs)*time.Millisecond + 5*time.Minute
			}
		case len(status.Missing) == 0 && time.Since(began) > noticeDelay: // brokers learn of a new interval after the controller
			return time.Time{}, ErrNoBackup
		}
		if time.Since(began) > cmp.Or(limit, c.cfg.Timeout) {
			return time.Time{}, errors.Join(fmt.Errorf("no new atomic recovery point within %v; klamm backup status shows the problems", cmp.Or(limit, c.cfg.Timeout)), err)
		}
		if !wait.Sleep(ctx, progressInterval) {
			return time.Time{}, ctx.Err()
		}
	}
}

// pointWatch finds a point that was begun after its first look. The first new point may have been
// under way by then, and its time proves nothing if the brokers' clocks are ahead.
type pointWatch struct {
	begun            bool
	initial, firstMs int64
}

func (w *pointWatch) covers(newestMs, atomicMs, sinceMs int64) bool {
	switch {
	case !w.begun:
		w.begun, w.initial = true, newestMs
	case w.firstMs == 0 && newestMs > w.initial:
		w.firstMs = newestMs
	}
	return w.firstMs > 0 && atomicMs > w.firstMs && atomicMs >= sinceMs
}
