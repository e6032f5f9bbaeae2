package admin

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin/internal/restore"
	"github.com/klamm/klamm/internal/wire/remotereport"
)

type (
	// RestoreOptions say what to restore from a backup.
	RestoreOptions = restore.Options
	// RestorePlan is what a restore will do. Its Run carries it out.
	RestorePlan = restore.Plan
	// RestoreProgress is how far the leaders have loaded their partitions.
	RestoreProgress = restore.Progress
)

// PlanRestore chooses a recovery point, or takes that of an interrupted restore. It changes nothing.
func (c *Client) PlanRestore(ctx context.Context, options RestoreOptions) (*RestorePlan, error) {
	return restore.NewPlan(ctx, restore.Cluster{Requestor: timedRequestor{c}, Timeout: c.cfg.Timeout, Reports: c.remoteReports, Refusal: refusal}, options)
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
