package mirror

import (
	"context"
	"time"

	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// The source may delete records as soon as its groups have read them, as Kafka Streams does. Until the groups' newer
// positions are copied, they would need those records after a failover. So a log start follows in three steps:
//
//  1. Each leader marks the source's log start offset that it has last seen.
//  2. The syncer reads the groups of both clusters. The source's positions are thus newer than those deletions.
//  3. Each leader raises its log start to its mark, but not beyond a position that is behind the source's.

var logStartsCall = wire.Call[logStartsRequest, struct{}]{Route: wire.ReleaseLogStarts}

// logStartsRequest is the first step, or the third if Release is set.
type logStartsRequest struct {
	Mirror  string     `json:"mirror"`
	Mark    startsMark `json:"mark"`
	Release bool       `json:"release,omitempty"`
	// Floors has an entry for each topic whose groups were read, with the partitions that must keep more records.
	Floors map[string]map[int32]int64 `json:"floors,omitempty"`
}

// startsMark identifies one pass, so that its release does not apply to the marks of a later one.
type startsMark struct {
	Broker protocol.NodeID `json:"broker"`
	Nanos  int64           `json:"nanos"`
}

func (s *syncer) markLogStarts(ctx context.Context, img *metadata.Image) startsMark {
	mark := startsMark{s.cfg.Node, time.Now().UnixNano()}
	s.tellLeaders(ctx, img, logStartsRequest{Mirror: s.name, Mark: mark})
	return mark
}

func (s *syncer) releaseLogStarts(ctx context.Context, img *metadata.Image, mark startsMark, g *groups) {
	req := logStartsRequest{Mirror: s.name, Mark: mark, Release: true, Floors: make(map[string]map[int32]int64)}
	for topic := range g.topics {
		req.Floors[topic] = make(map[int32]int64)
	}
	for tp, floor := range g.here.Floors(g.source) {
		req.Floors[tp.Topic][tp.Partition] = floor
	}
	s.tellLeaders(ctx, img, req)
}

// tellLeaders ignores errors. A broker that misses a step only keeps its records until a later pass.
func (s *syncer) tellLeaders(ctx context.Context, img *metadata.Image, req logStartsRequest) {
	for b := range img.Brokers() {
		if b.ID == s.cfg.Node {
			s.router.stepLogStarts(req)
		} else if !b.Fenced {
			_, _ = mirrorstate.Ask(ctx, s.link(b.ID), logStartsCall, req)
		}
	}
}

func (s *Service) serveLogStarts(_ context.Context, _ *server.Request, req logStartsRequest) (struct{}, error) {
	if m := s.running(req.Mirror); m != nil {
		m.router.stepLogStarts(req)
	}
	return struct{}{}, nil
}

func (r *router) stepLogStarts(req logStartsRequest) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if req.Release && req.Mark != r.lastMark {
		return
	}
	r.lastMark = req.Mark
	for _, p := range r.partitions {
		if !req.Release {
			p.markStart()
		} else if floors, wasRead := req.Floors[p.tp.Topic]; wasRead {
			p.releaseStart(floors)
		}
	}
}

func (p *partition) markStart() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.markedStart = p.sourceStart
}

func (p *partition) releaseStart(floors map[int32]int64) {
	p.mu.Lock()
	owner, before := p.owner, p.releasedStart
	p.releasedStart = p.markedStart
	if floor, exists := floors[p.tp.Partition]; exists {
		p.releasedStart = min(p.releasedStart, floor)
	}
	hasRisen := p.releasedStart > before
	p.mu.Unlock()
	if hasRisen && owner != nil {
		owner.enqueue(p)
	}
}
