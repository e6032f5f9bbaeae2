package controllerclient

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/request/refusal"
	"github.com/klamm/klamm/protocol"
)

// quorum is a set of in-memory controllers.
type quorum struct {
	mu      sync.Mutex
	leader  protocol.NodeID // the leader that all nodes know
	changed chan struct{}
	active  protocol.NodeID          // the controller that is really active
	down    map[protocol.NodeID]bool // refuses connections
	hangs   map[protocol.NodeID]bool // never responds
	dials   []string
	closed  int
	tried   []protocol.NodeID
	last    *fakeConn // the last connection that was opened
}

func newQuorum(leader protocol.NodeID) *quorum {
	return &quorum{
		leader: leader, active: leader, changed: make(chan struct{}),
		down: map[protocol.NodeID]bool{}, hangs: map[protocol.NodeID]bool{},
	}
}

func (q *quorum) set(change func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	change()
	close(q.changed)
	q.changed = make(chan struct{})
}

func (q *quorum) known() (protocol.NodeID, <-chan struct{}) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.leader, q.changed
}

func (q *quorum) dial(_ context.Context, addr string) (Conn, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.dials = append(q.dials, addr)
	var node protocol.NodeID
	if _, err := fmt.Sscanf(addr, "c%d:1", &node); err != nil {
		return nil, err
	}
	if q.down[node] {
		return nil, errors.New("connection refused")
	}
	conn := &fakeConn{quorum: q, node: node, ended: make(chan struct{})}
	q.last = conn
	return conn, nil
}

type fakeConn struct {
	quorum *quorum
	node   protocol.NodeID
	ended  chan struct{}
}

func (c *fakeConn) Done() <-chan struct{} { return c.ended }

func (c *fakeConn) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	q := c.quorum
	q.mu.Lock()
	q.tried = append(q.tried, c.node)
	active, hangs, down := q.active, q.hangs[c.node], q.down[c.node]
	q.mu.Unlock()
	if down {
		return nil, errors.New("connection reset")
	}
	if hangs {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	code := int16(protocol.None)
	if c.node != active {
		code = int16(protocol.ErrNotController)
	}
	switch r := req.(type) {
	case *kmsg.EnvelopeRequest:
		return &kmsg.EnvelopeResponse{ErrorCode: code, ResponseData: innerResponse(r.RequestData)}, nil
	case *kmsg.BrokerHeartbeatRequest:
		return &kmsg.BrokerHeartbeatResponse{ErrorCode: code}, nil
	case *kmsg.DescribeQuorumRequest:
		if code != 0 {
			code = int16(protocol.ErrNotLeaderForPartition)
		}
		return &kmsg.DescribeQuorumResponse{Topics: []kmsg.DescribeQuorumResponseTopic{{Partitions: []kmsg.DescribeQuorumResponseTopicPartition{{ErrorCode: code}}}}}, nil
	}
	return nil, fmt.Errorf("no response to %T", req)
}

func (c *fakeConn) Close() error {
	c.quorum.mu.Lock()
	defer c.quorum.mu.Unlock()
	c.quorum.closed++
	return nil
}

func (q *quorum) client(cfg Config) *Client {
	cfg.Voters = map[protocol.NodeID]string{1: "c1:1", 2: "c2:1", 3: "c3:1"}
	cfg.Dial = q.dial
	return New(cfg, zerolog.Nop())
}

func beat(ctx context.Context, c *Client) error {
	_, err := c.Do(ctx, kmsg.NewPtrBrokerHeartbeatRequest())
	return err
}

// A request whose context has ended is not sent, neither at first nor after a backoff.
func TestNothingIsSentAfterTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(2)
		q.active = protocol.NoNode
		c := q.client(Config{Leader: q.known})
		defer c.Close()
		ctx, cancel := context.WithTimeout(t.Context(), firstBackoff/2)
		defer cancel()
		for i := range 50 { // a select with two ready cases picks either
			if err := beat(ctx, c); !errors.Is(err, protocol.ErrRequestTimedOut) || len(q.tried) != 1 {
				t.Fatalf("call %d: %v after asking %v, want a timeout and one request in all", i, err, q.tried)
			}
		}
	})
}

// The end of an idle connection is reported, and the next request uses a new one.
func TestConnectionThatEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(2)
		c := q.client(Config{Leader: q.known})
		defer c.Close()
		if c.Ended() != nil {
			t.Error("Ended reports a connection before there is one")
		}
		if err := beat(t.Context(), c); err != nil {
			t.Fatal(err)
		}
		ended := c.Ended()
		select {
		case <-ended:
			t.Error("the connection has not ended")
		default:
		}
		close(q.last.ended)
		<-ended
		start := time.Now()
		if err := beat(t.Context(), c); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(start); took != 0 || len(q.dials) != 2 || len(q.tried) != 2 || q.closed != 1 {
			t.Errorf("%v for another connection, dials %v, asked %v, closed %d", took, q.dials, q.tried, q.closed)
		}
	})
}

func TestKeepsOneConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(2)
		c := q.client(Config{Leader: q.known})
		for range 3 {
			if err := beat(t.Context(), c); err != nil {
				t.Fatal(err)
			}
		}
		c.Close()
		if len(q.dials) != 1 || q.dials[0] != "c2:1" || q.closed != 1 {
			t.Errorf("dialled %v, closed %d, want c2:1 once each", q.dials, q.closed)
		}
	})
}

// In a combined node's start there is no leader at first. Then this node leads, and becomes active
// a moment later. No backoff may delay the response after that.
func TestWaitsForTheElectionNotForATimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(protocol.NoNode)
		c := q.client(Config{Leader: q.known})
		defer c.Close()
		begin := time.Now()
		go func() {
			time.Sleep(3 * time.Millisecond)
			q.set(func() { q.leader = 1 })
			time.Sleep(4 * time.Millisecond)
			q.set(func() { q.active = 1 })
		}()
		if err := beat(t.Context(), c); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(begin); took != 7*time.Millisecond {
			t.Errorf("took %v, want the 7ms of the election", took)
		}
	})
}

func TestLeavesAHangingLeaderWhenAnotherLeads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(1)
		q.hangs[1] = true
		c := q.client(Config{Leader: q.known})
		defer c.Close()
		begin := time.Now()
		go func() {
			time.Sleep(2 * time.Second)
			q.set(func() { q.leader, q.active = protocol.NoNode, protocol.NoNode })
			time.Sleep(time.Second)
			q.set(func() { q.leader, q.active = 3, 3 })
		}()
		if err := beat(t.Context(), c); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(begin); took != 3*time.Second {
			t.Errorf("took %v, want 3s", took)
		}
	})
}

func TestTriesTheVotersInTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(3)
		q.down[1] = true
		c := q.client(Config{}) // no Config.Leader, as on a broker-only node
		defer c.Close()
		for range 2 {
			if err := beat(t.Context(), c); err != nil {
				t.Fatal(err)
			}
		}
		if got := fmt.Sprint(q.tried); got != "[2 3 3]" {
			t.Errorf("asked %v, want 2, then 3, and 3 again at once", got)
		}
	})
}

// The known leader is gone, and this node does not learn of a new one. The client tries the
// controllers in turn, and sends later requests directly to the one that responded.
func TestTriesOthersThanTheKnownLeader(t *testing.T) {
	for _, gone := range []string{"refuses", "does not lead", "is not known"} {
		t.Run(gone, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := newQuorum(1)
				q.active = 3
				switch gone {
				case "refuses":
					q.down[1] = true
				case "is not known":
					q.leader = protocol.NoNode
				}
				c := q.client(Config{Leader: q.known, Known: func() []protocol.NodeID { return []protocol.NodeID{3, 2, 1} }})
				defer c.Close()
				for _, bound := range []time.Duration{500 * time.Millisecond, 0} {
					begin := time.Now()
					if err := beat(t.Context(), c); err != nil {
						t.Fatal(err)
					}
					if took := time.Since(begin); took > bound {
						t.Errorf("took %v, want at most %v", took, bound)
					}
				}
				// The node learns of a new leader.
				q.set(func() { q.leader, q.active = 2, 2 })
				asked := len(q.tried)
				if err := beat(t.Context(), c); err != nil {
					t.Fatal(err)
				}
				if got := fmt.Sprint(q.tried[asked:]); got != "[2]" {
					t.Errorf("asked %v, want the new leader", got)
				}
			})
		})
	}
}

// The leader's host has vanished. After one request has waited for it until its deadline, the next
// tries another controller.
func TestTriesAnotherAfterADeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(1)
		q.hangs[1], q.active = true, 2
		c := q.client(Config{Leader: q.known, Known: func() []protocol.NodeID { return []protocol.NodeID{1, 2} }})
		defer c.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := beat(ctx, c); err == nil {
			t.Fatal("a hanging controller has responded")
		}
		begin := time.Now()
		if err := beat(t.Context(), c); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(begin); took > 0 {
			t.Errorf("took %v", took)
		}
	})
}

func TestReconnectsAfterAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(1)
		c := q.client(Config{Leader: q.known})
		defer c.Close()
		if err := beat(t.Context(), c); err != nil {
			t.Fatal(err)
		}
		q.mu.Lock()
		q.down[1] = true
		q.mu.Unlock()
		go func() {
			time.Sleep(time.Second)
			q.mu.Lock()
			q.down[1] = false
			q.mu.Unlock()
		}()
		begin := time.Now()
		if err := beat(t.Context(), c); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(begin); took > 1500*time.Millisecond {
			t.Errorf("took %v after the controller was back at 1s", took)
		}
	})
}

func TestGivesUpAtTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(1)
		q.active = protocol.NoNode
		c := q.client(Config{Leader: q.known})
		defer c.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		begin := time.Now()
		err := beat(ctx, c)
		if protocol.CodeOf(err) != protocol.ErrRequestTimedOut || !strings.Contains(err.Error(), "NOT_CONTROLLER") {
			t.Errorf("got %v, want REQUEST_TIMED_OUT that wraps NOT_CONTROLLER", err)
		}
		if took := time.Since(begin); took != 5*time.Second {
			t.Errorf("took %v, want 5s", took)
		}
		if len(q.tried) > 20 {
			t.Errorf("asked %d times in 5s", len(q.tried))
		}
	})
}

func TestBoundsRequestsInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(1)
		q.hangs[1] = true
		c := q.client(Config{Leader: q.known, MaxConns: 2})
		defer c.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		var group sync.WaitGroup
		for range 5 {
			group.Go(func() { _ = beat(ctx, c) })
		}
		synctest.Wait()
		if len(q.dials) != 2 {
			t.Errorf("%d connections, want 2", len(q.dials))
		}
		cancel()
		group.Wait()
	})
}

// The backoff has grown while there was no leader. A new leader that is not yet active is still
// retried soon.
func TestNewLeaderIsRetriedSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(1)
		q.down[1] = true
		c := q.client(Config{Leader: q.known, Jitter: func(pause time.Duration) time.Duration { return pause }})
		defer c.Close()
		done := make(chan time.Time, 1)
		go func() {
			if _, err := c.Do(t.Context(), kmsg.NewPtrBrokerHeartbeatRequest()); err != nil {
				t.Error(err)
			}
			done <- time.Now()
		}()
		time.Sleep(2 * time.Second)
		q.set(func() { q.leader = 2 })
		led := time.Now()
		time.Sleep(firstBackoff / 2)
		q.mu.Lock()
		q.active = 2 // it becomes active
		q.mu.Unlock()
		if took := (<-done).Sub(led); took != firstBackoff {
			t.Errorf("responded %v after the election", took)
		}
	})
}

// The client recognizes NOT_CONTROLLER in the response to every request that a broker sends, and
// retries elsewhere.
func TestNotController(t *testing.T) {
	for _, req := range []kmsg.Request{
		new(kmsg.EnvelopeRequest), new(kmsg.BrokerRegistrationRequest), new(kmsg.BrokerHeartbeatRequest), new(kmsg.AllocateProducerIDsRequest),
		new(kmsg.ControllerRegistrationRequest), new(kmsg.AlterPartitionRequest), new(kmsg.AssignReplicasToDirsRequest),
		new(kmsg.ElectLeadersRequest), new(kmsg.UpdateFeaturesRequest),
		&kmsg.CreateTopicsRequest{Topics: make([]kmsg.CreateTopicsRequestTopic, 1)},
		&kmsg.IncrementalAlterConfigsRequest{Resources: make([]kmsg.IncrementalAlterConfigsRequestResource, 1)},
		&kmsg.CreatePartitionsRequest{Topics: make([]kmsg.CreatePartitionsRequestTopic, 1)},
		&kmsg.DeleteTopicsRequest{Topics: make([]kmsg.DeleteTopicsRequestTopic, 1)},
		new(kmsg.AlterPartitionAssignmentsRequest),
	} {
		req.SetVersion(req.MaxVersion())
		if !notController(refusal.Response(req, int16(protocol.ErrNotController), nil)) {
			t.Errorf("a standby's response to %T is taken for the active controller's", req)
		}
		if notController(refusal.Response(req, int16(protocol.ErrInvalidRequest), nil)) || notController(req.ResponseKind()) {
			t.Errorf("the active controller's response to %T is taken for a standby's", req)
		}
	}
	code := int16(protocol.ErrNotLeaderForPartition)
	for _, resp := range []kmsg.Response{
		&kmsg.AddRaftVoterResponse{ErrorCode: code}, &kmsg.RemoveRaftVoterResponse{ErrorCode: code}, &kmsg.UpdateRaftVoterResponse{ErrorCode: code},
	} {
		if !notController(resp) {
			t.Errorf("a standby's %T is taken for the active controller's", resp)
		}
	}
}

// One failure sends the client to a standby, which refuses DescribeQuorum with an error of the partition.
func TestLeavesAStandbyThatCannotDescribeTheQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(1)
		q.hangs[1] = true
		c := q.client(Config{Leader: q.known, Known: func() []protocol.NodeID { return []protocol.NodeID{1, 2} }, AttemptTimeout: time.Second})
		defer c.Close()
		time.AfterFunc(time.Millisecond, func() { q.set(func() { q.hangs[1] = false }) })
		resp, err := c.Do(t.Context(), new(kmsg.DescribeQuorumRequest))
		if err != nil {
			t.Fatal(err)
		}
		if code := resp.(*kmsg.DescribeQuorumResponse).Topics[0].Partitions[0].ErrorCode; code != 0 || fmt.Sprint(q.tried) != "[1 2 1]" {
			t.Errorf("got %v after asking %v, want the response of controller 1", protocol.Error(code), q.tried)
		}
	})
}
