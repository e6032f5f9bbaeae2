package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

const (
	// maxWait is how long the source holds a fetch, and pollWait the same while a partition waits for its followers.
	maxWait  = 500 * time.Millisecond
	pollWait = 5 * time.Millisecond
	// A response has between these sizes. One partition may fill it, which a distant source needs.
	minResponseBytes = 1 << 20
	maxResponseBytes = 16 << 20
	// maxThrottle limits the pause that a source can ask for.
	maxThrottle = time.Minute
)

// fetcher copies partitions from one broker of the source, in a fetch session (KIP-227). It ends with
// its last partition, or with its connection.
type fetcher struct {
	router  *router
	address string
	// respondedMs is when the last request was sent whose response has confirmed the idle partitions.
	respondedMs atomic.Int64

	mu    sync.Mutex
	ended bool
	// queue has the partitions whose fetch offset may have changed.
	queue []*partition

	// Only run's goroutine uses these.
	conn                    peer.Conn
	members                 map[protocol.TopicPartition]*partition
	names                   map[protocol.UUID]string
	sessionID, sessionEpoch int32
	// sent has the fetch offsets of the partitions in the session.
	sent   map[protocol.TopicPartition]int64
	byName bool
	rounds int
}

func newFetcher(r *router, address string) *fetcher {
	return &fetcher{
		router: r, address: address, names: make(map[protocol.UUID]string),
		members: make(map[protocol.TopicPartition]*partition), sent: make(map[protocol.TopicPartition]int64),
	}
}

// add takes a partition, unless the fetcher has ended.
func (f *fetcher) add(p *partition, to route) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.ended {
		p.begin(f, to)
		f.queue = append(f.queue, p)
	}
	return !f.ended
}

func (f *fetcher) enqueue(p *partition) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.queue = append(f.queue, p)
}

func (f *fetcher) hasEnded() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.ended
}

// takeQueue empties the queue. The fetcher ends if it must, or has nothing left to do.
func (f *fetcher) takeQueue(mustEnd bool) (queue []*partition, ended bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	queue, f.queue = f.queue, nil
	f.ended = mustEnd || len(queue)+len(f.members) == 0
	return queue, f.ended
}

func (f *fetcher) run(ctx context.Context) {
	f.router.fetchers.Add(1)
	defer f.router.fetchers.Add(-1)
	var err error
	if f.conn, err = f.router.connect(ctx, f.address, true); err == nil {
		defer f.conn.Close()
	}
	for err == nil {
		queue, ended := f.takeQueue(false)
		if ended {
			return
		}
		err = f.round(ctx, queue)
	}
	queue, _ := f.takeQueue(true)
	var failed []*partition
	for _, p := range append(queue, slices.Collect(maps.Values(f.members))...) {
		if p.failIn(f, err) {
			failed = append(failed, p)
		}
	}
	f.router.takeBack(failed...)
}

// round sends one fetch, and applies its response. It returns only errors of the connection.
func (f *fetcher) round(ctx context.Context, queue []*partition) error {
	req, polls := f.nextRequest(queue)
	if !wait.Sleep(ctx, f.router.limit.Wait()) {
		return ctx.Err()
	}
	if len(f.sent) == 0 {
		f.endSession()
		wait.Sleep(ctx, pollWait)
		return ctx.Err()
	}
	if polls {
		req.MaxWaitMillis = int32(pollWait.Milliseconds())
	}
	var sent kmsg.Request = req
	if f.byName {
		sent = wire.FetchByName{FetchRequest: req}
	}
	sentAt := f.router.cfg.Now()
	response, err := f.conn.Request(ctx, sent)
	if err != nil {
		return err
	}
	resp := response.(*kmsg.FetchResponse)
	switch code := protocol.Error(resp.ErrorCode); code {
	case protocol.None:
	case protocol.ErrFetchSessionIDNotFound, protocol.ErrInvalidFetchSessionEpoch:
		f.sessionID = 0
		f.endSession()
		return nil
	default:
		return refusedBySource(code)
	}
	if err := f.apply(ctx, resp); err != nil {
		return err
	}
	if resp.ThrottleMillis > 0 { // the response may then leave out partitions that have records
		wait.Sleep(ctx, min(saturate.Millis(resp.ThrottleMillis), maxThrottle))
	} else {
		f.respondedMs.Store(sentAt.UnixMilli())
	}
	f.sessionID = resp.SessionID
	if f.sessionID == 0 {
		f.endSession() // the source has granted none
	} else {
		f.sessionEpoch = f.sessionEpoch%math.MaxInt32 + 1
	}
	return nil
}

// endSession makes the next fetch a full one.
func (f *fetcher) endSession() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.queue = slices.AppendSeq(f.queue, maps.Values(f.members))
	f.sessionEpoch = 0
	clear(f.sent)
}

// nextRequest returns a fetch of what has changed, and whether a partition must be looked at again soon.
func (f *fetcher) nextRequest(queue []*partition) (_ *kmsg.FetchRequest, polls bool) {
	returned := false
	for _, p := range queue {
		returned = f.admit(p) || returned
	}
	// The source would leave out a partition that has not changed, so its new copy would wait for ever.
	if returned {
		queue = slices.AppendSeq(queue, maps.Values(f.members))
		f.sessionEpoch = 0
		clear(f.sent)
	}
	slices.SortFunc(queue, func(a, b *partition) int { return a.tp.Compare(b.tp) })
	queue = slices.Compact(slices.DeleteFunc(queue, func(p *partition) bool { return f.members[p.tp] != p }))
	req := kmsg.NewPtrFetchRequest()
	req.SessionID, req.SessionEpoch = f.sessionID, f.sessionEpoch
	req.MaxWaitMillis, req.MinBytes = int32(maxWait.Milliseconds()), 1
	req.MaxBytes = f.router.cfg.responseBytes(f.router.fetchers.Load())
	// Without a session, the first partitions could fill every response.
	f.rounds++
	for _, p := range rotated(queue, f.rounds) {
		next := p.nextFetch(f)
		before, inSession := f.sent[p.tp]
		if next.polls || next.err != nil {
			polls = true
			f.finish(p, next.err)
		}
		if next.left {
			delete(f.members, p.tp)
		}
		switch {
		case next.left || next.held:
			if inSession {
				delete(f.sent, p.tp)
				req.ForgottenTopics = append(req.ForgottenTopics, kmsg.FetchRequestForgottenTopic{Topic: p.tp.Topic, TopicID: next.topicID, Partitions: []int32{p.tp.Partition}})
			}
		case !inSession || before != next.offset:
			f.sent[p.tp] = next.offset
			addToFetch(req, p.tp, next)
		}
	}
	return req, polls
}

// responseBytes returns the size of a fetcher's responses. With a limit on the rate, all fetchers together get a second's share.
func (c Config) responseBytes(fetchers int64) int32 {
	size := min(max(c.MemoryBytes/fetchers, minResponseBytes), maxResponseBytes)
	if c.BytesPerSecond > 0 {
		size = min(size, max(c.BytesPerSecond/fetchers, 1))
	}
	return int32(size)
}

// admit makes a new partition a member, and reports whether the session has an earlier copy of it.
func (f *fetcher) admit(p *partition) (returned bool) {
	if !p.isNewIn(f) {
		return false
	}
	id := p.routed().topicID
	f.names[id], f.byName = p.tp.Topic, f.byName || id == protocol.ZeroUUID
	f.members[p.tp] = p
	_, returned = f.sent[p.tp]
	return returned
}

func addToFetch(req *kmsg.FetchRequest, tp protocol.TopicPartition, next position) {
	if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != tp.Topic {
		req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: tp.Topic, TopicID: next.topicID})
	}
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.CurrentLeaderEpoch, p.FetchOffset, p.PartitionMaxBytes = tp.Partition, next.epoch, next.offset, min(req.MaxBytes, maxAheadBytes)
	t := &req.Topics[len(req.Topics)-1]
	t.Partitions = append(t.Partitions, p)
}

// apply gives each partition its part of a response.
func (f *fetcher) apply(ctx context.Context, resp *kmsg.FetchResponse) error {
	var outOfRange []*partition
	for _, t := range resp.Topics {
		if resp.Version > (wire.FetchByName{}).MaxVersion() {
			t.Topic = f.names[t.TopicID]
		}
		for i := range t.Partitions {
			got := &t.Partitions[i]
			tp := protocol.TopicPartition{Topic: t.Topic, Partition: got.Partition}
			offset, requested := f.sent[tp]
			if !requested {
				return fmt.Errorf("the source has sent partition %d of %.100q, which was not requested", got.Partition, t.Topic)
			}
			f.router.limit.Add(len(got.RecordBatches))
			switch p, code := f.members[tp], protocol.Error(got.ErrorCode); code {
			case protocol.None:
				f.finish(p, p.receive(f, offset, got))
			case protocol.ErrOffsetOutOfRange:
				outOfRange = append(outOfRange, p)
			default:
				f.finish(p, refusedBySource(code))
			}
		}
	}
	// These need further requests, which reuse the memory of the records.
	return f.handleOutOfRange(ctx, outOfRange)
}

// finish has the next request look at a partition, and returns one that has failed to the router.
// The router calls it too.
func (f *fetcher) finish(p *partition, err error) {
	failed := err != nil && p.failIn(f, err)
	f.enqueue(p)
	if failed {
		f.router.takeBack(p)
	}
}

func (f *fetcher) handleOutOfRange(ctx context.Context, all []*partition) error {
	if len(all) == 0 {
		return nil
	}
	slices.SortFunc(all, func(a, b *partition) int { return a.tp.Compare(b.tp) })
	queries := make([]offsetQuery, len(all))
	for i, p := range all {
		queries[i] = offsetQuery{p.tp, p.routed().epoch}
	}
	starts, err := listOffsets(ctx, f.conn, earliest, queries)
	var ends map[protocol.TopicPartition]int64
	if err == nil {
		ends, err = listOffsets(ctx, f.conn, latest, queries)
	}
	if _, refused := errors.AsType[protocol.Error](err); err != nil && !refused {
		return err
	}
	for _, p := range all {
		if err != nil {
			f.finish(p, err)
		} else {
			f.finish(p, p.outOfRange(f, starts[p.tp], ends[p.tp]))
		}
	}
	return nil
}
