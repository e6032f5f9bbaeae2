package api

import (
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// heartbeatConns maps the IDs of connections that carry heartbeats to their brokers. A closed
// connection is the controller's first sign that a broker has crashed.
type heartbeatConns struct {
	mu sync.Mutex
	of map[uint64]heartbeatSender
}

type heartbeatSender struct {
	broker protocol.NodeID
	epoch  protocol.BrokerEpoch
}

// note records a heartbeat on a connection, and calls ended when the connection's ctx is done.
func (l *heartbeatConns) note(ctx context.Context, conn uint64, sender heartbeatSender, ended func(heartbeatSender)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, known := l.of[conn]
	l.of[conn] = sender
	if known {
		return
	}
	context.AfterFunc(ctx, func() {
		l.mu.Lock()
		last := l.of[conn]
		delete(l.of, conn)
		l.mu.Unlock()
		ended(last)
	})
}

// heartbeatOnConn handles a heartbeat, and reports to the controller when its connection closes.
func (h *handlers) heartbeatOnConn(ctx context.Context, req *server.Request) server.Answer {
	beat := req.Body.(*kmsg.BrokerHeartbeatRequest)
	h.heartbeats.note(ctx, req.Conn.ID, heartbeatSender{protocol.NodeID(beat.BrokerID), protocol.BrokerEpoch(beat.BrokerEpoch)},
		func(l heartbeatSender) { h.Controller.Disconnected(l.broker, l.epoch) })
	return direct(h.heartbeat)(ctx, req)
}

func (h *handlers) heartbeat(c call) completion {
	pending := h.Controller.Heartbeat(c.body.(*kmsg.BrokerHeartbeatRequest), c.received.Add(heartbeatTimeout))
	return func(ctx context.Context) (kmsg.Response, error) {
		resp, err := pending.Wait(ctx)
		if err != nil {
			resp = kmsg.NewPtrBrokerHeartbeatResponse()
			resp.IsFenced = true
			resp.ErrorCode = h.code(err, kmsg.BrokerHeartbeat)
		}
		return resp, err
	}
}
