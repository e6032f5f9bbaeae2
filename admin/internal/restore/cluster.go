package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/cluster/policy"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/internal/wire/remotereport"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

const (
	// maxPerRequest limits the topics, users or other entries of one request.
	maxPerRequest = 500
	// parallelRequests limits the requests to coordinators or to the bucket at a time.
	parallelRequests = 16
	// The pause between two attempts grows from minPause to maxPause.
	minPause, maxPause = 20 * time.Millisecond, time.Second
)

// Cluster is the target of a restore.
type Cluster struct {
	// Requestor routes a request to the brokers that serve it, and gives up after Timeout.
	kmsg.Requestor
	Timeout time.Duration
	// Reports returns the brokers' reports, and why others have not responded.
	Reports func(context.Context) (_ []*remotereport.Report, missing []string, _ error)
	// Refusal turns an error code into an error with advice, or nil.
	Refusal func(code protocol.Error, message *string) error
	// Policies returns the topic policies that the active controller applies.
	Policies func(context.Context) (policy.Settings, error)
}

// refused returns the error of one entry of a response, or nil.
func (c Cluster) refused(code int16, message *string, format string, args ...any) error {
	if code == 0 {
		return nil
	}
	return fmt.Errorf("%s: %w", fmt.Sprintf(format, args...), c.Refusal(protocol.Error(code), message))
}

// retry repeats a step while it fails with a retriable code, up to the timeout.
func (c Cluster) retry(ctx context.Context, step func() error) error {
	began := time.Now()
	for backoff := wait.NewBackoff(minPause, maxPause); ; {
		err := step()
		code, ok := errors.AsType[protocol.Error](err)
		if !ok || !wire.IsRetriable(code) || time.Since(began) > c.Timeout || !backoff.Sleep(ctx) {
			return err
		}
	}
}

// view is the cluster at one time.
type view struct {
	brokers []kmsg.MetadataResponseBroker
	reports map[int32]*remotereport.Report
	missing []string
	storeID string
	topics  map[string]*existing
}

// existing is a topic of the cluster.
type existing struct {
	kmsg.MetadataResponseTopic
	// origin is zero unless the topic is restored. It is loading only if all brokers say so.
	origin metadata.Origin
	// loads has the report of each partition's newest leader.
	loads map[int32]remotereport.Load
}

func (c Cluster) look(ctx context.Context) (*view, error) {
	reports, missing, err := c.Reports(ctx)
	if err != nil {
		return nil, err
	}
	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, c)
	if err != nil {
		return nil, err
	}
	v := &view{brokers: resp.Brokers, missing: missing, reports: make(map[int32]*remotereport.Report), topics: make(map[string]*existing)}
	for _, t := range resp.Topics {
		if t.Topic != nil {
			v.topics[*t.Topic] = &existing{MetadataResponseTopic: t, loads: make(map[int32]remotereport.Load)}
		}
	}
	for _, report := range reports {
		v.reports[report.Broker], v.storeID = report, max(v.storeID, report.StoreID)
		for _, r := range report.Restores {
			if err := v.add(r); err != nil {
				return nil, err
			}
		}
	}
	return v, nil
}

func (v *view) add(r remotereport.Restore) (err error) {
	t := v.topics[r.Topic]
	if t == nil || protocol.UUID(t.TopicID).String() != r.TopicID {
		return nil
	}
	for _, l := range r.Partitions {
		if l.LeaderEpoch >= t.loads[l.Partition].LeaderEpoch {
			t.loads[l.Partition] = l
		}
	}
	if t.origin.State == "" || t.origin.State == metadata.RestoreLoading {
		t.origin, err = metadata.ParseOrigin(r.Origin)
	}
	return err
}

// checkBrokers refuses a cluster in which a running broker could not load a partition.
func (v *view) checkBrokers() error {
	for _, b := range v.brokers {
		if v.reports[b.NodeID] != nil {
			continue
		}
		const needs = "a restore needs remote.log.storage.system.enable=true and klamm.remote.url on all brokers, " +
			"and works neither with Kafka nor with releases of klamm that have no backup"
		if len(v.missing) > 0 {
			return fmt.Errorf("broker %d has sent no report (%s); if it has just failed, run the command again once it is fenced; otherwise, %s", b.NodeID, grammar.Some(v.missing), needs)
		}
		return fmt.Errorf("broker %d reports no bucket; %s", b.NodeID, needs)
	}
	return nil
}

// inChunks sends entries in requests of a limited size, each of which may be repeated.
func inChunks[T any](ctx context.Context, c Cluster, entries []T, send func(context.Context, []T) error) error {
	for chunk := range slices.Chunk(entries, maxPerRequest) {
		if err := c.retry(ctx, func() error { return send(ctx, chunk) }); err != nil {
			return err
		}
	}
	return nil
}

func (c Cluster) alterConfigs(ctx context.Context, resources []kmsg.IncrementalAlterConfigsRequestResource) error {
	return c.sendConfigs(ctx, false, resources...)
}

func (c Cluster) sendConfigs(ctx context.Context, validateOnly bool, resources ...kmsg.IncrementalAlterConfigsRequestResource) error {
	resp, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: resources, ValidateOnly: validateOnly}).RequestWith(ctx, c)
	if err != nil {
		return err
	}
	for _, r := range resp.Resources {
		err = cmp.Or(err, c.refused(r.ErrorCode, r.ErrorMessage, "alter the configs of %q", r.ResourceName))
	}
	return err
}
