package broker

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

// prefetchBelow is the number of remaining IDs at which the next block is requested: a tenth of a
// block of 1000, as in Kafka.
const prefetchBelow = 100

// ProducerIDs hands out producer IDs from blocks that the controller allocates. IDs are never
// reused: a block belongs to one incarnation of one broker, and its unused IDs are lost when that
// broker stops.
type ProducerIDs struct {
	controller Controller
	node       protocol.NodeID
	epoch      func() protocol.BrokerEpoch
	log        zerolog.Logger
	need       chan struct{} // size 1: a block is needed

	mu      sync.Mutex
	current block
	next    block
	changed wait.Broadcast // notified when a block or an error arrives
	failed  error          // of the last request, nil once one succeeded
}

// block is a range of IDs; end is exclusive.
type block struct{ start, end int64 }

func (b block) empty() bool { return b.start >= b.end }

func newProducerIDs(controller Controller, node protocol.NodeID, epoch func() protocol.BrokerEpoch, log zerolog.Logger) *ProducerIDs {
	return &ProducerIDs{
		controller: controller, node: node, epoch: epoch, log: log,
		need: make(chan struct{}, 1),
	}
}

// Next returns an unused ID. If it needs a block from the controller, it waits until ctx ends or
// the controller refuses.
func (p *ProducerIDs) Next(ctx context.Context) (int64, error) {
	for {
		if id, ok := p.TryNext(); ok {
			return id, nil
		}
		if err := p.Wait(ctx); err != nil {
			return -1, err
		}
	}
}

// TryNext is Next without waiting. It requests the next block in time.
func (p *ProducerIDs) TryNext() (int64, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.current.empty() {
		p.current, p.next = p.next, block{}
	}
	id, ok := p.current.start, !p.current.empty()
	if ok {
		p.current.start++
	}
	if p.current.end-p.current.start < prefetchBelow && p.next.empty() {
		p.requestBlock()
	}
	return id, ok
}

// Wait returns when an ID is available, ctx has ended or the controller has refused a block.
func (p *ProducerIDs) Wait(ctx context.Context) error {
	p.mu.Lock()
	changed, available := p.changed.Changed(), !p.current.empty() || !p.next.empty()
	p.mu.Unlock()
	if available {
		return nil
	}
	p.requestBlock()
	if !wait.Receive(ctx, changed) {
		return fmt.Errorf("%w: no block of producer ids yet", protocol.ErrCoordinatorLoadInProgress)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.failed
}

func (p *ProducerIDs) requestBlock() {
	wait.Signal(p.need)
}

// run fetches blocks as they are needed, until ctx ends.
func (p *ProducerIDs) run(ctx context.Context) {
	for wait.Receive(ctx, p.need) {
		p.mu.Lock()
		enough := !p.next.empty() || p.current.end-p.current.start >= prefetchBelow
		p.mu.Unlock()
		if enough {
			continue // a block has arrived since the signal
		}
		got, err := p.allocate(ctx)
		if err != nil {
			failure.Warn(ctx, p.log).Err(err).Msg("failed to get producer IDs from the controller")
		}
		p.mu.Lock()
		if err == nil {
			p.next = got
		}
		p.failed = err
		p.changed.Notify()
		p.mu.Unlock()
	}
}

func (p *ProducerIDs) allocate(ctx context.Context) (block, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	req := kmsg.NewPtrAllocateProducerIDsRequest()
	req.BrokerID, req.BrokerEpoch = int32(p.node), int64(p.epoch())
	resp, err := p.controller.Do(ctx, req)
	if err != nil {
		return block{}, fmt.Errorf("%w: %w", protocol.ErrCoordinatorLoadInProgress, err)
	}
	r, ok := resp.(*kmsg.AllocateProducerIDsResponse)
	if !ok {
		return block{}, fmt.Errorf("the controller responded with %T", resp)
	}
	if code := protocol.Error(r.ErrorCode); code != protocol.None {
		// Errors such as a stale epoch end with a new registration, and producers retry this code.
		return block{}, fmt.Errorf("%w: allocate producer ids: %w", protocol.ErrCoordinatorLoadInProgress, code)
	}
	got := block{start: r.ProducerIDStart, end: r.ProducerIDStart + int64(r.ProducerIDLen)}
	if got.empty() || got.start < 0 {
		return block{}, fmt.Errorf("the controller allocated %d producer ids from %d on", r.ProducerIDLen, r.ProducerIDStart)
	}
	return got, nil
}
