package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

// Broker is a registered broker.
type Broker struct {
	ID      int32  `json:"id"`
	Address string `json:"address"`
	Rack    string `json:"rack,omitempty"`
	// Fenced is set while the broker is down or starting. Kafka before 4.0 omits such brokers.
	Fenced bool `json:"fenced"`
}

// Brokers lists the registered brokers by ID.
func (c *Client) Brokers(ctx context.Context) ([]Broker, error) { return call(ctx, c, c.brokers) }

func (c *Client) brokers(ctx context.Context) ([]Broker, error) {
	return brokersFrom(ctx, anyBroker{c})
}

func brokersFrom(ctx context.Context, broker kmsg.Requestor) ([]Broker, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeFencedBrokers = true
	resp, err := req.RequestWith(ctx, broker)
	if err == nil {
		err = refusal(protocol.Error(resp.ErrorCode), resp.ErrorMessage)
	}
	if err != nil {
		return nil, err
	}
	brokers := []Broker{}
	for _, b := range resp.Brokers {
		brokers = append(brokers, Broker{ID: b.NodeID, Address: protocol.JoinAddress(b.Host, b.Port), Rack: text(b.Rack), Fenced: b.IsFenced})
	}
	slices.SortFunc(brokers, func(a, b Broker) int { return cmp.Compare(a.ID, b.ID) })
	return brokers, nil
}

// topicIndex names a partition.
type topicIndex struct {
	topic     string
	partition int32
}

func (t topicIndex) compare(other topicIndex) int {
	return cmp.Or(strings.Compare(t.topic, other.topic), cmp.Compare(t.partition, other.partition))
}

func (t topicIndex) String() string { return fmt.Sprintf("%s-%d", t.topic, t.partition) }

// topicMetadata is a topic of a Metadata response.
type topicMetadata = kmsg.MetadataResponseTopic

// metadata returns the named topics, or all, sorted and with sorted partitions. It never reads
// franz-go's cache, and spends a round trip on keeping many topics out of it.
func (c *Client) metadata(ctx context.Context, names ...string) (*kmsg.MetadataResponse, error) {
	const fewTopics = 8
	if len(names) > 0 && len(names) <= fewTopics {
		return metadataFrom(ctx, anyBroker{c}, names...)
	}
	return metadataFrom(ctx, c.respondingBroker(ctx), names...)
}

// metadataRequestWithoutTopics returns a request for the brokers and the cluster's ID. Its list of topics
// is empty but not nil, because nil asks for all topics.
func metadataRequestWithoutTopics() *kmsg.MetadataRequest {
	return &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}
}

func metadataFrom(ctx context.Context, broker kmsg.Requestor, names ...string) (*kmsg.MetadataResponse, error) {
	return requestMetadata(ctx, broker, kmsg.NewPtrMetadataRequest(), names...)
}

// requestMetadata adds the named topics to a request, sends it, and sorts the response.
func requestMetadata(
	ctx context.Context, broker kmsg.Requestor, req *kmsg.MetadataRequest, names ...string,
) (*kmsg.MetadataResponse, error) {
	for _, name := range names {
		if len(name) > math.MaxInt16 {
			return nil, refusal(protocol.ErrInvalidTopicException, nil)
		}
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(resp.Topics, func(a, b topicMetadata) int { return strings.Compare(text(a.Topic), text(b.Topic)) })
	for _, t := range resp.Topics {
		slices.SortFunc(t.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
	}
	return resp, nil
}

// topic returns the metadata of one topic, which must exist.
func (c *Client) topic(ctx context.Context, name string) (topicMetadata, error) {
	return c.topicWith(ctx, kmsg.NewPtrMetadataRequest(), name)
}

// topicWith is topic for a request with options.
func (c *Client) topicWith(ctx context.Context, req *kmsg.MetadataRequest, name string) (topicMetadata, error) {
	resp, err := requestMetadata(ctx, anyBroker{c}, req, name)
	if err != nil {
		return topicMetadata{}, err
	}
	if len(resp.Topics) != 1 {
		return topicMetadata{}, errors.New("the Metadata response does not have exactly one topic")
	}
	return resp.Topics[0], about("topic", name, refusal(protocol.Error(resp.Topics[0].ErrorCode), nil))
}

// selectedTopic returns the metadata of a topic with the given partitions, or with all for none.
func (c *Client) selectedTopic(ctx context.Context, name string, indexes []int32) (topicMetadata, error) {
	t, err := c.topic(ctx, name)
	if err != nil {
		return t, err
	}
	return selectPartitions(t, indexes)
}

// checkSelection is selectPartitions for a topic that may have an error.
func checkSelection(t topicMetadata, indexes []int32) (topicMetadata, error) {
	if err := refusal(protocol.Error(t.ErrorCode), nil); err != nil {
		return t, about("topic", text(t.Topic), err)
	}
	return selectPartitions(t, indexes)
}

// selectPartitions returns the topic with only the given partitions, or with all for none.
func selectPartitions(t topicMetadata, indexes []int32) (topicMetadata, error) {
	for _, index := range indexes {
		if index < 0 || int(index) >= len(t.Partitions) {
			return t, fmt.Errorf("topic %q has no partition %d; it has 0 to %d", text(t.Topic), index, len(t.Partitions)-1)
		}
	}
	t.Partitions = slices.DeleteFunc(slices.Clone(t.Partitions), func(p kmsg.MetadataResponseTopicPartition) bool {
		return len(indexes) > 0 && !slices.Contains(indexes, p.Partition)
	})
	return t, nil
}

// awaitPartitions gives every broker a moment to learn of a topic's new partitions, so that
// the next command finds them. The change is committed, so a slow broker is no error.
func (c *Client) awaitPartitions(ctx context.Context, topic string, count int32) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	brokers, _ := c.adm.ListBrokers(ctx)
	for _, b := range brokers {
		for {
			resp, err := req.RequestWith(ctx, c.neededBroker(b.NodeID))
			if err != nil || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) >= int(count) ||
				protocol.Error(resp.Topics[0].ErrorCode) == protocol.ErrTopicAuthorizationFailed || !wait.Sleep(ctx, 10*time.Millisecond) {
				break
			}
		}
	}
}
