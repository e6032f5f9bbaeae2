package admin

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin/internal/backups"
	"github.com/klamm/klamm/admin/internal/restore"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/internal/wire/remotereport"
	"github.com/klamm/klamm/metadata"
)

type (
	// RestoreOptions say what to restore from a backup.
	RestoreOptions = restore.Options
	// RestorePlan is what a restore will do. Its Run carries it out.
	RestorePlan = restore.Plan
	// RestoreGap is a range of offsets that a restore with AcceptMissing cannot bring back.
	RestoreGap = point.Gap
	// BackupDependency is a run of recovery points that need the segments of another store.
	BackupDependency = backups.Dependency
	// RestoreProgress is how far the leaders have loaded their partitions.
	RestoreProgress = restore.Progress
)

// PlanRestore chooses a recovery point, or takes that of an interrupted restore. It changes nothing.
func (c *Client) PlanRestore(ctx context.Context, options RestoreOptions) (*RestorePlan, error) {
	return restore.NewPlan(ctx, restore.Cluster{
		Requestor: timedRequestor{c}, Timeout: c.cfg.Timeout, Reports: c.remoteReports, Refusal: refusal, Policies: c.policiesIfAny,
	}, options)
}

func (c *Client) remoteReports(ctx context.Context) (_ []*remotereport.Report, missing []string, _ error) {
	usage, err := c.DiskUsage(ctx)
	if err != nil {
		return nil, nil, err
	}
	return usage.remote, usage.Problems, nil
}

// timedRequestor gives each request the client's timeout.
type timedRequestor struct{ c *Client }

func (r timedRequestor) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return call(ctx, r.c, func(ctx context.Context) (kmsg.Response, error) { return r.c.kgo.Request(ctx, req) })
}

// RestoredTopic is a topic that comes from a backup.
type RestoredTopic struct {
	Topic   string                `json:"topic"`
	Store   string                `json:"store"`
	PointMs int64                 `json:"pointMs"`
	State   metadata.RestoreState `json:"state"`
	// LoadedPartitions and Error, which is that of one leader, are set while the topic is loading.
	LoadedPartitions int    `json:"loadedPartitions"`
	Error            string `json:"error,omitempty"`
}

// restoredTopics merges the brokers' reports, and sorts them by topic.
func restoredTopics(reports []*remotereport.Report) []RestoredTopic {
	topics := make(map[string]RestoredTopic)
	for _, report := range reports {
		for _, r := range report.Restores {
			origin, originErr := metadata.ParseOrigin(r.Origin)
			id, _, err := point.ParseOrigin(origin.Point)
			t := cmp.Or(topics[r.Topic], RestoredTopic{Topic: r.Topic, Store: origin.Store.String(), PointMs: id.TimeMs, State: origin.State})
			if err != nil {
				t.Error = cmp.Or(originErr, err).Error()
			}
			for _, l := range r.Partitions {
				t.LoadedPartitions, t.Error = t.LoadedPartitions+boolInt(l.Loaded), cmp.Or(t.Error, l.Error)
			}
			topics[r.Topic] = t
		}
	}
	return slices.SortedFunc(maps.Values(topics), func(a, b RestoredTopic) int { return cmp.Compare(a.Topic, b.Topic) })
}
