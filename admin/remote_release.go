package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin/internal/ask"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/protocol"
)

// RemoteRelease describes the objects of a topic that the cluster does not have.
type RemoteRelease struct {
	TopicID string `json:"topicId"`
	// Topic is the name in the manifest of partition 0, if that is readable.
	Topic   string `json:"topic,omitempty"`
	Prefix  string `json:"prefix"`
	Objects int    `json:"objects"`
	Bytes   int64  `json:"bytes"`

	cluster remote.Cluster
	id      protocol.UUID
}

// PlanRemoteRelease finds the objects of a topic ID. It refuses a topic that exists.
func (c *Client) PlanRemoteRelease(ctx context.Context, bucket config.Remote, id protocol.UUID) (*RemoteRelease, error) {
	return c.PlanRemoteReleaseIn(ctx, bucketOfRemote(bucket), id)
}

// PlanRemoteReleaseIn is PlanRemoteRelease with all of the bucket's settings.
func (c *Client) PlanRemoteReleaseIn(ctx context.Context, bucket Bucket, id protocol.UUID) (*RemoteRelease, error) {
	status, err := c.RemoteStatus(ctx)
	if err != nil {
		return nil, err
	}
	cluster, err := status.open(ctx, bucket)
	if err != nil {
		return nil, err
	}
	if err := c.checkAbsent(ctx, id); err != nil {
		return nil, err
	}
	plan := &RemoteRelease{TopicID: id.String(), Prefix: cluster.TopicPrefix(id), cluster: cluster, id: id}
	objects, err := cluster.Store.List(ctx, objectstore.Query{Prefix: plan.Prefix})
	if err != nil {
		return nil, err
	}
	if plan.Objects = len(objects); plan.Objects == 0 {
		return nil, fmt.Errorf("%s has no objects below %s; klamm backup status lists the unknown topic IDs", bucket.stores.URL(), plan.Prefix)
	}
	for _, o := range objects {
		plan.Bytes += o.Size
	}
	if head, err := cluster.Partition(id, 0).Load(ctx, nil); err == nil && head.Manifest != nil {
		plan.Topic = head.Manifest.Topic
	}
	return plan, nil
}

// ReleaseRemote marks the topic as deleted. A broker removes its objects after klamm.remote.delete.delay.ms.
func (c *Client) ReleaseRemote(ctx context.Context, plan *RemoteRelease) error {
	if plan.cluster.Store == nil {
		return errors.New("the plan is not from PlanRemoteRelease")
	}
	if err := c.checkAbsent(ctx, plan.id); err != nil {
		return err
	}
	return plan.cluster.Store.Put(ctx, plan.cluster.DeletedKey(plan.id), objectstore.Bytes(nil))
}

// checkAbsent fails unless every running broker says that no topic has the ID. One alone may be behind.
func (c *Client) checkAbsent(ctx context.Context, id protocol.UUID) error {
	if stale, err := c.MetadataIsStale(ctx); err != nil {
		return err
	} else if stale {
		return fmt.Errorf("cannot tell whether topic ID %s exists: %w", id, errNoController)
	}
	return c.run(ctx, func(ctx context.Context) error {
		brokers, err := c.brokers(ctx)
		_, errs := ask.Each(unfenced(brokers), func(b Broker) (struct{}, error) { return struct{}{}, c.checkAbsentAt(ctx, b.ID, id) })
		return cmp.Or(err, cmp.Or(errs...))
	})
}

func (c *Client) checkAbsentAt(ctx context.Context, broker int32, id protocol.UUID) error {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{TopicID: id}}
	resp, err := req.RequestWith(ctx, c.neededBroker(broker))
	if err != nil {
		return fmt.Errorf("ask broker %d for topic ID %s: %w", broker, id, err)
	}
	if len(resp.Topics) != 1 {
		return errors.New("the Metadata response does not have exactly one topic")
	}
	switch code := protocol.Error(resp.Topics[0].ErrorCode); code {
	case protocol.ErrUnknownTopicID:
		return nil
	case protocol.None:
		return fmt.Errorf("topic %q exists with the ID %s; klamm topic delete removes it with its objects", text(resp.Topics[0].Topic), id)
	default:
		return fmt.Errorf("topic ID %s may exist: %w", id, code)
	}
}
