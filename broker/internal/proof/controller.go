package proof

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

// confirmTimeout limits one request to the controller.
const confirmTimeout = 5 * time.Second

// Leadership is a partition in one leader epoch.
type Leadership struct {
	TopicID   protocol.UUID
	Partition int32
	Epoch     protocol.LeaderEpoch
}

// Controller asks the active controller whether this broker still leads. One request is in flight
// at a time, and the next one carries all questions that have arrived meanwhile.
//
// The request is an AlterPartition with the partition epoch wire.ConfirmLeaderEpoch, so it changes
// nothing. Controllers check the leader and its epoch first, which makes INVALID_UPDATE_VERSION a
// confirmation.
type Controller struct {
	node        protocol.NodeID
	brokerEpoch func() protocol.BrokerEpoch
	do          func(context.Context, kmsg.Request) (kmsg.Response, error)
	wake        chan struct{} // size 1: next has questions

	mu   sync.Mutex // a leaf
	next *questions
}

// questions are the content of one request. The results may be read once done is closed.
type questions struct {
	results map[Leadership]error
	done    chan struct{}
}

func newQuestions() *questions {
	return &questions{results: make(map[Leadership]error), done: make(chan struct{})}
}

// NewController returns a Controller for a broker. do sends a request to the active controller.
func NewController(node protocol.NodeID, brokerEpoch func() protocol.BrokerEpoch, do func(context.Context, kmsg.Request) (kmsg.Response, error)) *Controller {
	return &Controller{node: node, brokerEpoch: brokerEpoch, do: do, wake: make(chan struct{}, 1), next: newQuestions()}
}

// Confirm is coordinator.Confirmer.ConfirmLeader for any partition. It needs Run.
func (c *Controller) Confirm(ctx context.Context, l Leadership) error {
	c.mu.Lock()
	q := c.next
	q.results[l] = nil
	c.mu.Unlock()
	wait.Signal(c.wake)
	select {
	case <-q.done:
		return q.results[l]
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Run sends the requests until ctx ends.
func (c *Controller) Run(ctx context.Context) error {
	for wait.Receive(ctx, c.wake) {
		c.mu.Lock()
		q := c.next
		c.next = newQuestions()
		c.mu.Unlock()
		if len(q.results) > 0 {
			c.ask(ctx, q.results)
			close(q.done)
		}
	}
	return nil
}

// ask sends one request, and sets the result of each leadership.
func (c *Controller) ask(ctx context.Context, results map[Leadership]error) {
	req := kmsg.NewPtrAlterPartitionRequest()
	req.BrokerID, req.BrokerEpoch = int32(c.node), int64(c.brokerEpoch())
	// A response does not repeat the epoch, so only the newest of a partition can be asked for.
	newest := make(map[Leadership]protocol.LeaderEpoch) // the keys have no epoch
	for l := range results {
		key := Leadership{TopicID: l.TopicID, Partition: l.Partition}
		newest[key] = max(newest[key], l.Epoch)
		results[l] = fmt.Errorf("the controller has not confirmed leader epoch %d: %w", l.Epoch, protocol.ErrRequestTimedOut)
	}
	topics := make(map[protocol.UUID][]kmsg.AlterPartitionRequestTopicPartition)
	for key, epoch := range newest {
		p := kmsg.NewAlterPartitionRequestTopicPartition()
		p.Partition, p.LeaderEpoch, p.PartitionEpoch = key.Partition, int32(epoch), wire.ConfirmLeaderEpoch
		topics[key.TopicID] = append(topics[key.TopicID], p)
	}
	for id, partitions := range topics {
		req.Topics = append(req.Topics, kmsg.AlterPartitionRequestTopic{TopicID: id, Partitions: partitions})
	}

	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	result, err := c.do(ctx, req)
	resp, ok := result.(*kmsg.AlterPartitionResponse)
	if err != nil || !ok || resp.ErrorCode != 0 {
		return
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			l := Leadership{TopicID: t.TopidID, Partition: p.Partition}
			l.Epoch = newest[l]
			switch protocol.Error(p.ErrorCode) {
			case protocol.ErrInvalidUpdateVersion:
				results[l] = nil
			case protocol.ErrFencedLeaderEpoch:
				results[l] = fmt.Errorf("leader epoch %d has ended: %w", l.Epoch, protocol.ErrNotLeaderForPartition)
			}
		}
	}
}
