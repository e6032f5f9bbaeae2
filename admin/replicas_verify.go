package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin/internal/ask"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// VerifyReplicas compares the replicas of the given partitions of a topic, or of all, and
// calls each with every result. It fetches as a consumer, from leaders and followers.
func (c *Client) VerifyReplicas(ctx context.Context, topic string, partitions []int32, each func(VerifiedPartition)) error {
	v := &verification{c: c}
	if err := v.find(ctx, topic); err != nil {
		return err
	}
	if err := v.has(partitions); err != nil {
		return err
	}
	for _, p := range v.topic.Partitions {
		if len(partitions) > 0 && !slices.Contains(partitions, p.Partition) {
			continue
		}
		result := v.partition(ctx, &p)
		if err := ctx.Err(); err != nil {
			return err
		}
		each(result)
	}
	return nil
}

// verification is one call of VerifyReplicas.
type verification struct {
	c       *Client
	topic   kmsg.MetadataResponseTopic
	compact bool
	tiered  bool
	// leadersOnly allows brokers that cannot serve a fetch as followers.
	leadersOnly bool
	// running holds the brokers that the topic's metadata has listed. The value is nil, or the error with which
	// the broker has timed out.
	running map[int32]error
}

// find looks the topic up, and the brokers.
func (v *verification) find(ctx context.Context, topic string) error {
	return v.c.withBootstrapBroker(ctx, func(ctx context.Context, conn *client.Conn) error {
		resp, err := metadataFrom(ctx, conn, topic)
		if errors.Is(err, protocol.ErrInvalidTopicException) {
			return finalError{err}
		} else if err != nil {
			return err
		}
		if len(resp.Topics) != 1 {
			return errors.New("the Metadata response does not have exactly one topic")
		}
		v.topic = resp.Topics[0]
		switch code := protocol.Error(v.topic.ErrorCode); code {
		case protocol.None:
		case protocol.ErrUnknownTopicOrPartition:
			return finalError{fmt.Errorf("the cluster has no topic %s", topic)}
		case protocol.ErrInvalidTopicException:
			return finalError{fmt.Errorf("%q is not a valid topic name", topic)}
		default:
			return finalError{fmt.Errorf("topic %s: %w", topic, code)}
		}
		v.running = map[int32]error{}
		for _, b := range resp.Brokers {
			v.running[b.NodeID] = nil
		}
		return v.readConfigs(ctx, conn, topic)
	})
}

// has refuses partitions that the topic does not have, which would always be equal.
func (v *verification) has(partitions []int32) error {
	for _, id := range partitions {
		if !slices.ContainsFunc(v.topic.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Partition == id }) {
			return fmt.Errorf("topic %s has no partition %d, it has %d of them", *v.topic.Topic, id, len(v.topic.Partitions))
		}
	}
	return nil
}

// readConfigs learns whether the topic is compacted or tiered.
func (v *verification) readConfigs(ctx context.Context, conn *client.Conn, topic string) error {
	req := kmsg.NewPtrDescribeConfigsRequest()
	r := kmsg.NewDescribeConfigsRequestResource()
	r.ResourceType, r.ResourceName, r.ConfigNames = kmsg.ConfigResourceTypeTopic, topic, []string{"cleanup.policy", "remote.storage.enable"}
	req.Resources = append(req.Resources, r)
	response, err := conn.Request(ctx, req)
	if err != nil {
		return err
	}
	for _, r := range response.(*kmsg.DescribeConfigsResponse).Resources {
		if code := protocol.Error(r.ErrorCode); code != protocol.None {
			return finalError{refusal(code, r.ErrorMessage)}
		}
		for _, c := range r.Configs {
			switch c.Name {
			case "cleanup.policy":
				v.compact = strings.Contains(text(c.Value), "compact")
			case "remote.storage.enable":
				v.tiered = strings.EqualFold(text(c.Value), "true")
			}
		}
	}
	return nil
}

// ask sends a request to a broker until it responds. A broker that has timed out is not
// asked again.
func (v *verification) ask(ctx context.Context, broker int32, try func(context.Context, kmsg.Requestor) error) error {
	switch timedOut, isRunning := v.running[broker]; {
	case !isRunning:
		return errors.New("its address is unknown")
	case timedOut != nil:
		return timedOut
	}
	ctx, cancel := context.WithTimeout(ctx, v.c.cfg.Timeout)
	defer cancel()
	for {
		err := try(ctx, v.c.neededBroker(broker))
		if err == nil || isFinal(err) || ask.IsLoginRefused(err) {
			return err
		}
		if !wait.Sleep(ctx, retryPause) {
			v.running[broker] = err
			return err
		}
	}
}

// VerifiedPartition is the result of comparing the replicas of one partition.
type VerifiedPartition struct {
	Partition int32 `json:"partition"`
	// From and To bound what was compared, To excluded; Replicas are the brokers
	// that took part.
	From     int64           `json:"from"`
	To       int64           `json:"to"`
	Bytes    int64           `json:"bytes"`
	Checksum string          `json:"checksum,omitempty"` // of all of it, where it is equal
	Replicas []int32         `json:"replicas"`
	Equal    bool            `json:"equal"` // and all responded
	Ranges   []ComparedRange `json:"ranges"`
	Problems []string        `json:"problems"`

	survivorsDiffer bool
}

// ComparedRange is a range of offsets as each replica has it.
type ComparedRange struct {
	From   int64           `json:"from"`
	To     int64           `json:"to"`
	Equal  bool            `json:"equal"`
	First  *int64          `json:"firstDifference,omitempty"`
	Copies []RangeChecksum `json:"copies"`
}

// RangeChecksum is what one broker has of a range.
type RangeChecksum struct {
	Broker   int32  `json:"broker"`
	Batches  int    `json:"batches"`
	Bytes    int64  `json:"bytes"`
	Checksum string `json:"checksum"`
}
