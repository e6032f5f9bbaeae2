package server

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// leavingConn reports that its peer has closed it, as a socket does although it has unread bytes.
type leavingConn struct {
	net.Conn
	hasLeft atomic.Bool
}

func (c *leavingConn) PeerHasClosed() bool { return c.hasLeft.Load() }

func TestWaitEndsWhenAClientLeavesBehindItsNextRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hasEnded atomic.Bool
		endless := func(context.Context, *Request) Answer {
			return Answer{Wait: func(ctx context.Context) Answer {
				<-ctx.Done()
				hasEnded.Store(true)
				return Answer{None: true}
			}}
		}
		ln := newPipeListener()
		_, stop := serveOn(t, Config{}, ln, listGroups(endless), metadata(empty))
		defer stop()
		near, far := net.Pipe()
		conn := &leavingConn{Conn: far}
		ln.conns <- conn
		p := newPeer(t, near)
		p.send(1, listGroupsRequest())
		p.send(2, metadataRequest())
		time.Sleep(time.Hour)
		if hasEnded.Load() {
			t.Fatal("the wait of a client that is still there has ended")
		}
		conn.hasLeft.Store(true)
		if got := p.closedAfter(); got > hangupCheckInterval || !hasEnded.Load() {
			t.Errorf("the connection is closed after %v; the wait has ended: %v", got, hasEnded.Load())
		}
	})
}
