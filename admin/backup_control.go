package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/wire/remotereport"
	"github.com/klamm/klamm/protocol"
)

// BackupIntervalKey is the config of the brokers that turns the backup on: the time between two points.
const BackupIntervalKey = config.BackupIntervalKey

// CheckBuckets fails unless each running broker has a bucket. The partitions of another would have no backup.
func (c *Client) CheckBuckets(ctx context.Context) error {
	status, err := c.RemoteStatus(ctx)
	if err != nil {
		return err
	}
	brokers, err := c.Brokers(ctx)
	for _, b := range brokers {
		if _, has := status.URLs[b.ID]; !has && !b.Fenced {
			return fmt.Errorf("broker %d has no bucket, or does not respond; it needs remote.log.storage.system.enable=true and klamm.remote.url (docs/operate/backup.md#give-the-brokers-a-bucket)", b.ID)
		}
	}
	return err
}

// ErrNoBackup is the error of AwaitPoint for a cluster that takes no recovery points.
var ErrNoBackup = errors.New("the backup is off; klamm backup enable turns it on")

// AwaitedPoint is an atomic recovery point, and what it leaves out.
type AwaitedPoint struct {
	TimeMs int64 `json:"pointMs"`
	// ExcludedTopics counts the topics whose records the point lacks. Excluded names those that the
	// principal may describe, if it may also describe the brokers' configs.
	ExcludedTopics int      `json:"excludedTopics"`
	Excluded       []string `json:"excluded"`
}

// AwaitPoint returns an atomic recovery point that has all that was committed before the call,
// except in excluded topics. It fails if one of the given topics is excluded or does not exist.
// The wait takes up to two intervals and the uploads. It gives up after the limit, or for 0 after
// three intervals and five minutes.
func (c *Client) AwaitPoint(ctx context.Context, limit time.Duration, topics ...string) (*AwaitedPoint, error) {
	began, caller := time.Now(), ctx
	if limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, limit, waitLimit(limit))
		defer cancel()
	}
	for _, name := range topics {
		if _, err := call(ctx, c, func(ctx context.Context) (topicMetadata, error) { return c.topic(ctx, name) }); err != nil {
			return nil, err
		}
	}
	var watch pointWatch
	for {
		status, err := c.RemoteStatus(ctx)
		switch {
		case err != nil && (!watch.begun || isFinal(err)):
			return nil, err
		case err != nil && limit > 0 && time.Since(began) >= limit:
			err = nil // A check that the limit has cut short would blame a healthy broker.
		case err != nil: // the wait outlasts a broker's restart
		case status.Backup != nil && status.Backup.IntervalMs > 0:
			if !watch.begun && len(topics) > 0 {
				exclude, _ := c.backupExclusion(ctx, status.Backup.Coordinator) // describePoint asks again
				if err := checkIncluded(exclude, topics); err != nil {
					return nil, err
				}
			}
			if watch.covers(status.Backup.NewestMs, status.Backup.AtomicMs, began.UnixMilli()) {
				return c.describePoint(ctx, status.Backup, topics)
			}
			if limit == 0 {
				limit = 3*saturate.Millis(status.Backup.IntervalMs) + 5*time.Minute
			}
		case len(status.Missing) == 0 && time.Since(began) > noticeDelay: // brokers learn of a new interval after the controller
			return nil, ErrNoBackup
		}
		if patience := cmp.Or(limit, c.cfg.Timeout); time.Since(began) > patience || !wait.Sleep(ctx, progressInterval) {
			timedOut := fmt.Errorf("no new atomic recovery point within %v; klamm backup status shows the problems", patience)
			return nil, cmp.Or(caller.Err(), errors.Join(c.explainBySilence(timedOut, began), err))
		}
	}
}

// backupExclusion returns the pattern with which a broker takes points, or nil if it has none.
func (c *Client) backupExclusion(ctx context.Context, coordinator int32) (*regexp.Regexp, error) {
	entries, err := c.Configs(ctx, BrokerResource(coordinator))
	i := slices.IndexFunc(entries, func(e ConfigEntry) bool { return e.Name == config.BackupExcludeKey })
	if i < 0 {
		return nil, err
	}
	lookup := func(key string) (string, bool) { return text(entries[i].Value), key == config.BackupExcludeKey }
	return config.Layers{Static: lookup}.Backup().Exclude, nil
}

func isExcluded(exclude *regexp.Regexp, topic string) bool {
	return exclude != nil && !protocol.IsInternalTopic(topic) && exclude.MatchString(topic)
}

func checkIncluded(exclude *regexp.Regexp, topics []string) error {
	var errs []error
	for _, name := range topics {
		if isExcluded(exclude, name) {
			errs = append(errs, fmt.Errorf("the backup leaves out the records of topic %q, because %s matches it", name, config.BackupExcludeKey))
		}
	}
	return errors.Join(errs...)
}

// describePoint names the topics that the brokers only count, and fails unless the point has the given ones.
func (c *Client) describePoint(ctx context.Context, b *remotereport.Backup, topics []string) (*AwaitedPoint, error) {
	point := &AwaitedPoint{TimeMs: b.AtomicMs, ExcludedTopics: b.ExcludedTopics, Excluded: []string{}}
	exclude, err := c.backupExclusion(ctx, b.Coordinator)
	if exclude == nil && b.ExcludedTopics > 0 && len(topics) > 0 {
		return nil, fmt.Errorf("the point leaves out %d topic(s), and their names are unknown: %w", b.ExcludedTopics,
			cmp.Or(err, errors.New(config.BackupExcludeKey+" has just been changed; run the command again")))
	}
	if exclude == nil {
		return point, nil
	}
	if err := checkIncluded(exclude, topics); err != nil {
		return nil, err
	}
	all, err := c.topicLister(ctx)()
	if err != nil {
		return nil, err
	}
	for _, t := range all {
		if isExcluded(exclude, text(t.Topic)) {
			point.Excluded = append(point.Excluded, text(t.Topic))
		}
	}
	slices.Sort(point.Excluded)
	point.ExcludedTopics = max(point.ExcludedTopics, len(point.Excluded))
	return point, nil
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
