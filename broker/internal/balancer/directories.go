package balancer

import (
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/cluster/balance"
	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// A broker creates a replica's log before it knows the size. The planner knows it, so it chooses
// the log directory, and tells the broker before the move starts.

// reserve counts what a new replica has yet to copy, and returns the path of its log directory.
func (p *pass) reserve(part partition, id protocol.NodeID) string {
	bytes := max(0, p.lacking(part, id))
	p.pending[id] += bytes
	p.incoming[id]++
	dir, _ := p.disks.dirOf(id, part.name())
	return balance.Place(p.room[id], dir.Path, bytes, roomyShare)
}

// addCopy reserves space for a move that starts in this pass.
func (p *pass) addCopy(part partition, id protocol.NodeID) {
	path := p.reserve(part, id)
	if len(p.room[id]) < 2 {
		return
	}
	if p.copies[id] == nil {
		p.copies[id] = make(balancerstate.Copies)
	}
	p.copies[id][path] = append(p.copies[id][path], part.name())
}

// announce tells the brokers where to create their new replicas. A failure must not delay a repair:
// that broker then chooses by itself, and the planner cancels a move whose directory fills.
func (s *Service) announce(ctx context.Context, byBroker map[protocol.NodeID]balancerstate.Copies) {
	var requests sync.WaitGroup
	for id, copies := range byBroker {
		requests.Go(func() {
			req := kmsg.NewPtrDescribeLogDirsRequest()
			req.Topics = []kmsg.DescribeLogDirsRequestTopic{}
			balancerstate.CopiesCall.Ask(req, copies)
			link := peer.Link{Broker: id, Dial: s.cfg.Dial}
			defer link.Close()
			resp, err := peer.Request[*kmsg.DescribeLogDirsResponse](ctx, &link, req)
			if err == nil {
				err = peer.ErrorOf(resp.ErrorCode, nil)
			}
			if err != nil {
				failure.Warn(ctx, s.log).Err(err).Int32("replica", int32(id)).Msg("cannot tell a broker the log directories of its new replicas")
			}
		})
	}
	requests.Wait()
}

func (s *Service) serveCopies(_ context.Context, _ *server.Request, copies balancerstate.Copies) (struct{}, error) {
	for _, dir := range s.cfg.Store.Dirs() {
		for _, tp := range copies[dir.Path()] {
			s.cfg.Store.Prefer(tp, dir)
		}
	}
	return struct{}{}, nil
}
