package broker

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/fetch"
	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

// queryTimeout bounds one DescribeQuorum request. Callers may give up sooner.
const queryTimeout = 5 * time.Second

// catchUp finds the controller's high watermark. Callers that arrive while a query is in flight
// share the next one, because a response only covers what was committed before its request.
type catchUp struct {
	controller Controller
	log        zerolog.Logger
	denials    peer.Denials
	need       chan struct{} // size 1: a caller waits

	mu   sync.Mutex // a leaf
	next *query     // shared by the callers that arrive now
}

// query is one request to the controller. Its result is valid once done is closed.
type query struct {
	done      chan struct{}
	committed int64 // the last committed offset
	err       error
}

func newQuery() *query { return &query{done: make(chan struct{})} }

func newCatchUp(controller Controller, log zerolog.Logger) *catchUp {
	return &catchUp{controller: controller, log: log, need: make(chan struct{}, 1), next: newQuery()}
}

// committed returns an offset that covers everything committed before the call.
func (c *catchUp) committed(ctx context.Context) (int64, error) {
	c.mu.Lock()
	q := c.next
	c.mu.Unlock()
	wait.Signal(c.need)
	select {
	case <-q.done:
		return q.committed, q.err
	case <-ctx.Done():
		return -1, ctx.Err()
	}
}

// run sends one query at a time until ctx ends.
func (c *catchUp) run(ctx context.Context) {
	for {
		select {
		case <-c.need:
		case <-ctx.Done():
			return
		}
		c.mu.Lock()
		q := c.next
		c.next = newQuery()
		c.mu.Unlock()
		q.committed, q.err = c.send(ctx)
		close(q.done)
	}
}

// CommittedOffset asks the active controller for the last committed offset of the metadata log.
func CommittedOffset(ctx context.Context, controller Controller) (int64, error) {
	return newCatchUp(controller, zerolog.Nop()).send(ctx)
}

func (c *catchUp) send(ctx context.Context) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	req := kmsg.NewPtrDescribeQuorumRequest()
	topic := kmsg.NewDescribeQuorumRequestTopic()
	topic.Topic = protocol.MetadataTopic
	topic.Partitions = append(topic.Partitions, kmsg.NewDescribeQuorumRequestTopicPartition())
	req.Topics = append(req.Topics, topic)
	response, err := c.controller.Do(ctx, req)
	if err != nil {
		return -1, err
	}
	resp, ok := response.(*kmsg.DescribeQuorumResponse)
	if !ok {
		return -1, fmt.Errorf("the controller responded with %T", response)
	}
	if code := protocol.Error(resp.ErrorCode); code != protocol.None {
		c.denials.Check(c.log, kmsg.DescribeQuorum, code)
		return -1, code
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return -1, errors.New("expected one partition in the DescribeQuorum response")
	}
	p := &resp.Topics[0].Partitions[0]
	if code := protocol.Error(p.ErrorCode); code != protocol.None {
		return -1, code
	}
	return p.HighWatermark - 1, nil
}

// OffsetForLeaderEpoch catches up only if its source of images implements this.
var _ fetch.Images = (*Broker)(nil)

// CatchUp waits until this broker has applied everything that the controller had committed before
// the call. An object that is still unknown afterwards did not exist at that time.
func (b *Broker) CatchUp(ctx context.Context) error {
	committed, err := b.catchUp.committed(ctx)
	if err != nil {
		return fmt.Errorf("get the controller's high watermark: %w", err)
	}
	return b.applied.WaitApplied(ctx, committed)
}
