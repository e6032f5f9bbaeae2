package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// VerifyReplicas compares the replicas of the given partitions of a topic, or of all, and
// calls each with every result. It fetches as a consumer, from leaders and followers.
func (c *Client) VerifyReplicas(ctx context.Context, topic string, partitions []int32, each func(VerifiedPartition)) error {
	v := &verification{c: c, brokers: map[int32]*replicaHost{}}
	defer v.close()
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
	brokers     map[int32]*replicaHost
}

// replicaHost is a broker whose replicas are read.
type replicaHost struct {
	id      int32
	address string // "" if it is down or unknown
	conn    *client.Conn
	gone    error // set once it has timed out
}

func (v *verification) close() {
	for _, b := range v.brokers {
		if b.conn != nil {
			_ = b.conn.Close()
		}
	}
}

// find looks the topic up, and the brokers.
func (v *verification) find(ctx context.Context, topic string) error {
	return v.c.with(ctx, func(ctx context.Context, conn *client.Conn) error {
		req := kmsg.NewPtrMetadataRequest()
		asked := kmsg.NewMetadataRequestTopic()
		asked.Topic = kmsg.StringPtr(topic)
		req.Topics, req.AllowAutoTopicCreation = append(req.Topics, asked), false
		response, err := conn.Request(ctx, req)
		if err != nil {
			return err
		}
		resp := response.(*kmsg.MetadataResponse)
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
		slices.SortFunc(v.topic.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
		clear(v.brokers)
		for _, b := range resp.Brokers {
			v.brokers[b.NodeID] = &replicaHost{id: b.NodeID, address: protocol.JoinAddress(b.Host, b.Port)}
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
func (v *verification) ask(ctx context.Context, b *replicaHost, try func(context.Context, *client.Conn) error) error {
	if b.gone != nil {
		return b.gone
	}
	ctx, cancel := context.WithTimeout(ctx, v.c.cfg.Timeout)
	defer cancel()
	for {
		err := v.once(ctx, b, try)
		if err == nil || isFinal(err) {
			return err
		}
		if !wait.Sleep(ctx, retryPause) {
			b.gone = err
			return err
		}
	}
}

func (v *verification) once(ctx context.Context, b *replicaHost, try func(context.Context, *client.Conn) error) error {
	if b.address == "" {
		return errors.New("its address is unknown")
	}
	if b.conn == nil {
		conn, err := v.c.dial(ctx, b.address)
		if err != nil {
			return err
		}
		b.conn = conn
	}
	err := try(ctx, b.conn)
	if b.conn.Err() != nil {
		_ = b.conn.Close()
		b.conn = nil
	}
	if errors.Is(err, protocol.ErrUnsupportedVersion) {
		return finalError{err}
	}
	return err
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
