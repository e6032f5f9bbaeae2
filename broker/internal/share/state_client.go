package share

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/broker/internal/share/sharestate"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

const (
	// retryTimeout bounds the attempts to reach a share coordinator or a dead-letter topic. It
	// covers the failover from a frozen broker, and is below the clients' request timeout.
	retryTimeout = 20 * time.Second
	// The pause between attempts doubles from minBackoff to maxBackoff.
	minBackoff = 10 * time.Millisecond
	maxBackoff = 250 * time.Millisecond
)

// stateResult is the reply to one sharestate.Request.
type stateResult struct {
	sharestate.State
	err error
}

// pendingResult waits for a result. It is called once.
type pendingResult func(context.Context) stateResult

// retry calls attempt until it reports that it is done, or retryTimeout has passed.
func retry(ctx context.Context, attempt func(context.Context) (done bool)) {
	ctx, cancel := context.WithTimeout(ctx, retryTimeout)
	defer cancel()
	for backoff := wait.NewBackoff(minBackoff, maxBackoff); ; {
		if attempt(ctx) || !backoff.Sleep(ctx) {
			return
		}
	}
}

// do sends requests to their share coordinators and returns one result for each. A failure
// that has outlasted the retries is COORDINATOR_NOT_AVAILABLE; the request may still take effect.
func (s *Service) do(ctx context.Context, requests ...sharestate.Request) []stateResult {
	results, pending := make([]stateResult, len(requests)), make([]pendingResult, len(requests))
	settled := make([]bool, len(requests))
	retry(ctx, func(ctx context.Context) bool {
		for i, r := range requests {
			if !settled[i] {
				pending[i] = s.send(ctx, r)
			}
		}
		done := true
		for i, r := range requests {
			if settled[i] {
				continue
			}
			results[i] = pending[i](ctx)
			if settled[i] = !s.transient(r.Key, results[i].err); !settled[i] {
				done, results[i].err = false, protocol.Errorf(protocol.ErrCoordinatorNotAvailable, "The share coordinator is not available: %v", results[i].err)
			}
		}
		return done
	})
	return results
}

func (s *Service) transient(key sharestate.Key, err error) bool {
	switch protocol.CodeOf(err) {
	case protocol.ErrNotCoordinator, protocol.ErrCoordinatorNotAvailable, protocol.ErrCoordinatorLoadInProgress:
		return true
	case protocol.ErrUnknownTopicOrPartition:
		return s.exists(key.Partition) // the coordinator's metadata is older than ours
	}
	return false
}

// coordinatorOf returns the partition of __share_group_state that holds a key, and its leader.
// Both are −1 if the topic does not exist.
func (s *Service) coordinatorOf(key sharestate.Key) (int32, protocol.NodeID) {
	topic, ok := s.image.Load().Topic(protocol.ShareGroupStateTopic)
	if !ok {
		return -1, protocol.NoNode
	}
	p, ok := topic.Partition(coordinator.PartitionOf(key.String(), topic.NumPartitions()))
	if !ok {
		return -1, protocol.NoNode
	}
	return p.ID, p.Leader
}

// send makes one attempt.
func (s *Service) send(ctx context.Context, r sharestate.Request) pendingResult {
	index, broker := s.coordinatorOf(r.Key)
	if index < 0 {
		s.cfg.CreateStateTopic()
	}
	if broker == s.cfg.Node || broker == protocol.NoNode {
		return s.submit(index, r)
	}
	call := &stateCall{request: r, abandoned: ctx.Done(), result: make(chan stateResult, 1)}
	s.stateCalls.Add(broker, call)
	return func(ctx context.Context) stateResult {
		select {
		case result := <-call.result:
			return result
		case <-ctx.Done():
			return unreachable(ctx.Err())
		}
	}
}

// submit hands a request to a shard of this broker.
func (s *Service) submit(index int32, r sharestate.Request) pendingResult {
	call, begin := s.shards.Submit(index, r), time.Now()
	return func(ctx context.Context) stateResult {
		answer, err := call.Wait(ctx)
		if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
			return unreachable(err)
		}
		if r.Operation == sharestate.Write && err == nil {
			s.counters.writes.add(time.Since(begin))
		}
		state, _ := answer.(sharestate.State)
		return stateResult{state, err}
	}
}

func unreachable(cause error) stateResult {
	return stateResult{err: fmt.Errorf("%w: %w", protocol.ErrCoordinatorNotAvailable, cause)}
}

// Serve hands a request of one of the five share state APIs to this broker's shards. The
// result waits for the response.
func (s *Service) Serve(req kmsg.Request) func(context.Context) kmsg.Response {
	requests := decodeStateRequest(req)
	pending := make([]pendingResult, len(requests))
	for i, r := range requests {
		index, _ := s.coordinatorOf(r.Key)
		pending[i] = s.submit(index, r)
	}
	return func(ctx context.Context) kmsg.Response {
		results := make([]stateResult, len(requests))
		for i := range pending {
			results[i] = pending[i](ctx)
		}
		return encodeStateResponse(req, results)
	}
}

// Do sends a request of one of the five share state APIs to the coordinators of its partitions.
func (s *Service) Do(ctx context.Context, req kmsg.Request) kmsg.Response {
	return encodeStateResponse(req, s.do(ctx, decodeStateRequest(req)...))
}

// Go is Do in the background. It does not call done once the service has stopped.
func (s *Service) Go(req kmsg.Request, done func(kmsg.Response)) {
	s.start(func(ctx context.Context) { done(s.Do(ctx, req)) })
}

// Delete deletes share partitions at their coordinators. The state of a deleted topic needs
// no request. It returns the first error of each topic that has one.
func (s *Service) Delete(ctx context.Context, req *kmsg.DeleteShareGroupStateRequest) map[protocol.UUID]error {
	requests, failed := decodeStateRequest(req), make(map[protocol.UUID]error)
	for i, result := range s.do(ctx, requests...) {
		id := requests[i].Key.TopicID
		if result.err != nil && protocol.CodeOf(result.err) != protocol.ErrUnknownTopicOrPartition && failed[id] == nil {
			failed[id] = result.err
		}
	}
	return failed
}

// stateCall is one partition of a request to another broker.
type stateCall struct {
	request   sharestate.Request
	abandoned <-chan struct{}
	result    chan stateResult // size 1
}

func (c *stateCall) Key() sharestate.Key { return c.request.Key }

// Weight counts state batches too, since they make up the size of a write.
func (c *stateCall) Weight() int { return 1 + len(c.request.Batches)/16 }

// pipelinedStateRequests is how many requests share a round trip, and the commits of their coordinators.
const pipelinedStateRequests = 32

// sendStateCalls sends one request for each operation and group among the calls.
func sendStateCalls(ctx context.Context, link *peer.Link, calls []*stateCall) {
	var err error
	for step := range slices.Chunk(groupByRequest(calls), pipelinedStateRequests) {
		for i := range step {
			step[i] = slices.DeleteFunc(step[i], func(c *stateCall) bool { return wait.IsClosed(c.abandoned) })
		}
		step = slices.DeleteFunc(step, func(same stateCalls) bool { return len(same) == 0 })
		responses := make([]kmsg.Response, len(step))
		if err == nil && len(step) > 0 {
			requests := make([]kmsg.Request, len(step))
			for i, same := range step {
				requests[i] = same.encode()
			}
			responses, err = link.Pipeline(ctx, requests)
		}
		for i, same := range step {
			same.complete(link.Broker, responses[i], err)
		}
	}
}

// stateCalls have the same operation and group, and so fit into one request.
type stateCalls []*stateCall

func groupByRequest(calls []*stateCall) (grouped []stateCalls) {
	type kind struct {
		operation sharestate.Operation
		group     string
	}
	index := make(map[kind]int)
	for _, c := range calls {
		k := kind{c.request.Operation, c.request.Key.Group}
		if _, exists := index[k]; !exists {
			index[k], grouped = len(grouped), append(grouped, nil)
		}
		grouped[index[k]] = append(grouped[index[k]], c)
	}
	return grouped
}

func (calls stateCalls) encode() kmsg.Request {
	requests := make([]sharestate.Request, len(calls))
	for i, c := range calls {
		requests[i] = c.request
	}
	return encodeStateRequest(requests)
}

// complete gives each call its part of the response, or the error if there is no response.
func (calls stateCalls) complete(broker protocol.NodeID, resp kmsg.Response, err error) {
	results := decodeStateResponse(resp)
	for _, c := range calls {
		result, ok := results[c.request.Key.Partition]
		switch {
		case resp == nil:
			result = unreachable(err)
		case !ok:
			result.err = protocol.Errorf(protocol.ErrUnknownServerError, "The response of broker %d lacks the partition.", broker)
		}
		c.result <- result
	}
}
