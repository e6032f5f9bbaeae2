package sim

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/integration/internal/simnet"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
)

// clientFaults are the faults of a serverRun. Each is a client on a host of its own. The server must close the
// connections that a fault leaves open, which awaitEmptyBudgets checks.
var clientFaults = map[string]func(*visitor){
	"invalid request":     (*visitor).sendInvalidRequest,
	"half-sent frames":    (*visitor).sendHalfFrames,
	"unread responses":    (*visitor).neverRead,
	"slow reader":         (*visitor).readSlowly,
	"flood of requests":   (*visitor).flood,
	"long round":          (*visitor).prolongRound,
	"crowd":               (*visitor).crowd,
	"reconnect storm":     (*visitor).storm,
	"reset":               (*visitor).sufferReset,
	"cut link":            (*visitor).sufferCut,
	"exceeded quota":      (*visitor).exceedQuota,
	"Raft preface":        (*visitor).sendPreface,
	"failed login":        (*visitor).failLogin,
	"expired session":     (*visitor).outliveSession,
	"unauthorized client": (*visitor).sendUnauthorized,
	"corrupted requests":  (*visitor).sendCorrupted,
}

// forbiddenFrame is a valid request that must not be handled.
func (v *visitor) forbiddenFrame() []byte {
	return v.produce(forbidden+v.uniqueName(), -1).frame(0, forbidden)
}

// invalidFrames returns bytes that must end a connection, by what is wrong with them.
var invalidFrames = map[string]func(v *visitor) []byte{
	"a negative size":    func(*visitor) []byte { return []byte{0xff, 0xff, 0xff, 0xf0} },
	"an empty frame":     func(*visitor) []byte { return sized(nil) },
	"an oversized frame": func(v *visitor) []byte { return binary.BigEndian.AppendUint32(nil, uint32(v.run.limits.maxFrame)+1) },
	"an HTTP request":    func(*visitor) []byte { return []byte("GET / HTTP/1.1\r\n\r\n") },
	"a short header":     func(v *visitor) []byte { return sized(v.forbiddenFrame()[4 : 5+v.rng.IntN(12)]) },
	"an unknown API":     func(*visitor) []byte { return sized(protocol.AppendRequestHeader(nil, 999, 0, 0, forbidden)) },
	"a controller's API": func(*visitor) []byte { return probe{req: kmsg.NewPtrBrokerHeartbeatRequest()}.frame(0, forbidden) },
	"an unknown version": func(*visitor) []byte {
		return sized(protocol.AppendRequestHeader(nil, protocol.KeyProduce, 99, 0, forbidden))
	},
	"a truncated body": func(v *visitor) []byte {
		frame := oneOf(v.rng, v.produce(forbidden+v.anyValue(), -1), v.unknownTopics(oneOf(v.rng, 1, 100))).frame(0, forbidden)
		return sized(frame[4 : len(frame)-1-v.rng.IntN(40)])
	},
	"too much structure": func(v *visitor) []byte { return v.unknownTopics(1200).frame(0, forbidden) },
	"too many entries": func(*visitor) []byte {
		return probe{req: &kmsg.DescribeGroupsRequest{Version: 5, Groups: make([]string, 17_000)}}.frame(0, forbidden)
	},
	"too long a string": func(*visitor) []byte {
		req := &kmsg.DescribeGroupsRequest{Version: 5, Groups: []string{requests.TooLong}}
		return probe{req: requests.WithTooLongString(req)}.frame(0, forbidden)
	},
}

// sendInvalidRequest must get the responses to its earlier requests, and nothing after them.
func (v *visitor) sendInvalidRequest() {
	what := anyKey(v.rng, invalidFrames)
	if c := v.openChecked(); c != nil && c.exchange(v.burst(), append(invalidFrames[what](v), v.forbiddenFrame()...)) {
		c.awaitEnd(what)
	}
}

// sendHalfFrames holds memory with frames that never end.
func (v *visitor) sendHalfFrames() {
	v.inParallel(1+v.rng.IntN(6), func(v *visitor) {
		c, err := v.open()
		if err != nil {
			return
		}
		size := oneOf(v.rng, 0, 10<<10, 60<<10, 250<<10, 1<<20, v.largeFrameSize())
		req := v.produceRequest(forbidden, -1)
		req.Topics[0].Partitions[0].Records = noise()[:size]
		frame := probe{req: req}.frame(0, forbidden)
		c.send(frame[:oneOf(v.rng, 1+v.rng.IntN(8), v.rng.IntN(len(frame)), len(frame)-1)])
	})
	if v.rng.IntN(2) == 0 {
		v.process.CutPower()
	}
}

// neverRead holds memory, listings and file regions with responses that do not fit into the socket.
func (v *visitor) neverRead() {
	v.inParallel(1+v.rng.IntN(8), func(v *visitor) {
		c, err := v.open()
		if err != nil {
			return
		}
		v.serverNode().addUnread(c.LocalAddr())
		p := oneOf(v.rng, v.fetch(0, 1<<20), v.unknownTopics(oneOf(v.rng, 400, 900)), v.describeConfigs(oneOf(v.rng, 4, 16)))
		for range 1 + v.rng.IntN(6) {
			c.send(c.frames(p))
		}
	})
}

// readSlowly makes progress within each write timeout, so it must keep its connection.
func (v *visitor) readSlowly() {
	v.port = plainPort // A SASL session would end meanwhile.
	c := v.openChecked()
	if c == nil {
		return
	}
	defer func() { _ = c.Close() }()
	const size = 480 << 10
	if v.run.bulkBytes.Add(-size) >= 0 && !c.exchange([]probe{v.produce(v.uniqueName()+string(noise()[:size]), -1)}, nil) {
		return
	}
	c.readPause = transferTimeout / 10 // Eight chunks count as progress.
	_ = c.exchange([]probe{v.fetch(max(c.lastOffset, 0), size)}, nil) && c.exchange([]probe{v.apiVersions()}, nil)
}

// flood keeps a backlog of turns. It sends only valid requests, so it must be served too.
func (v *visitor) flood() {
	v.port = oneOf(v.rng, v.port, controllerPort)
	v.inParallel(5+v.rng.IntN(15), func(v *visitor) {
		c := v.openChecked()
		if c == nil {
			return
		}
		defer func() { _ = c.Close() }()
		p := v.apiVersions()
		if v.port != controllerPort {
			p = oneOf(v.rng, v.unknownTopics(1), v.listTopics())
		}
		c.exchange(slices.Repeat([]probe{p}, 5+v.rng.IntN(20)), nil)
	})
}

// prolongRound stands for a backlog of thousands of clients, which would cost too much to simulate. The open connections
// of nodes take no turns, so no broker may suffer.
func (v *visitor) prolongRound() {
	if v.serverNode().longRoundEnd.CompareAndSwap(0, wait.Stamp(time.Now().Add(longRoundTime))) {
		wait.Sleep(v.run.w.done, longRoundTime)
	}
}

// crowd opens more connections than one address may have, and leaves them open.
func (v *visitor) crowd() {
	v.port = oneOf(v.rng, v.port, controllerPort)
	sendsRequest := v.rng.IntN(2) == 0
	v.inParallel(maxConnectionsPerIP/2+v.rng.IntN(maxConnectionsPerIP), func(v *visitor) {
		v.pause(0, 100*time.Millisecond)
		if nc, err := v.dialSocket(v.run.w.done); err == nil && sendsRequest {
			_, _ = nc.Write(v.apiVersions().frame(1, v.name)) // The server may have refused the connection.
		}
	})
}

// exceedConnectionRate opens connections to the inter-broker listener, which max.connection.creation.rate does not delay.
func (v *visitor) exceedConnectionRate() {
	v.port = plainPort
	for range 5 * v.run.limits.connectionRate {
		if nc, err := v.dialSocket(v.run.w.done); err == nil {
			_ = nc.Close()
		}
	}
}

// resettingConn resets its connection after a number of bytes in either direction.
type resettingConn struct {
	*simnet.Conn
	left *atomic.Int64
}

func (c resettingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(c.beforeReset(p))
	c.spend(n)
	return n, err
}

func (c resettingConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(c.beforeReset(p))
	if c.spend(n); err != nil || n == len(p) {
		return n, err
	}
	rest, err := c.Conn.Write(p[n:])
	return n + rest, err
}

func (c resettingConn) beforeReset(p []byte) []byte {
	if left := int(c.left.Load()); left > 0 && left < len(p) {
		return p[:left]
	}
	return p
}

func (c resettingConn) spend(bytes int) {
	if left := c.left.Add(-int64(bytes)); left <= 0 && left+int64(bytes) > 0 {
		time.Sleep(2 * time.Millisecond) // The bytes so far arrive.
		c.Reset()
	}
}

// sufferReset is a well-behaved client whose connection is reset at any byte. Its requests must fail at once, or be correct.
func (v *visitor) sufferReset() {
	for range 3 {
		left := new(atomic.Int64)
		left.Store(1 + v.rng.Int64N(oneOf[int64](v.rng, 200, 5<<10, 100<<10)))
		v.wrap = func(c *simnet.Conn) net.Conn { return resettingConn{c, left} }
		oneOf(v.rng, v.shareConnections, v.useSerially, v.pipeline)()
	}
}

// sufferCut checks that protocol/client gives up on a silent peer after its StallTimeout.
func (v *visitor) sufferCut() {
	cfg := v.config()
	cfg.Serial, cfg.StallTimeout = v.rng.IntN(2) == 0, 5*time.Second
	v.wrap = func(c *simnet.Conn) net.Conn { return c }
	c := v.connect(cfg)
	if c == nil {
		return
	}
	defer func() { _ = c.Close() }()
	ends := []*simnet.Host{v.host, v.run.host(v.node.id)}
	from := v.rng.IntN(2)
	defer v.run.network.Cut(ends[from], ends[1-from])()
	ctx, cancel := context.WithTimeout(v.run.w.done, cfg.StallTimeout+time.Second)
	defer cancel()
	if _, err := c.RequestVersion(ctx, v.anyProbe().req); err == nil || errors.Is(ctx.Err(), context.DeadlineExceeded) {
		v.run.w.failf("%s does not notice that its link is cut: %v", v.name, err)
	}
}

const (
	throttledClientID       = "throttled"
	throttledBytesPerSecond = 20_000
)

// exceedQuota ignores its throttle times, so the server must delay its requests (KIP-219).
func (v *visitor) exceedQuota() {
	v.port = plainPort // A SASL session would end meanwhile.
	c := v.openChecked()
	if c == nil {
		return
	}
	defer func() { _ = c.Close() }()
	c.clientID = throttledClientID
	var earliest time.Time
	for range 4 {
		p, sent := v.produce(v.uniqueName()+string(noise()[:throttledBytesPerSecond/2]), 1), time.Now()
		checkProduce := p.check
		p.check = func(resp kmsg.Response) error {
			if early := time.Until(earliest); early > time.Millisecond {
				return fmt.Errorf("it comes %v before the end of the throttle time", early)
			}
			if throttleMs := resp.(*kmsg.ProduceResponse).ThrottleMillis; throttleMs > 0 {
				earliest = sent.Add(time.Duration(throttleMs) * time.Millisecond)
				v.run.count(&v.run.w.check.throttledResponses)
			}
			return checkProduce(resp)
		}
		if !c.exchange([]probe{p}, nil) {
			return
		}
	}
}

// sendPreface checks that a Raft connection is handed over with exactly the bytes after its preface.
func (v *visitor) sendPreface() {
	v.port = controllerPort
	c := v.openChecked()
	if c == nil {
		return
	}
	payload, writer := noise()[:1+v.rng.IntN(10<<10)], v.fork()
	var writing sync.WaitGroup
	defer writing.Wait()
	defer func() { _ = c.Close() }()
	writing.Go(func() { c.sendInPieces(writer, append([]byte(raftlog.Preface), payload...)) })
	_ = c.SetReadDeadline(time.Now().Add(patience))
	echo := make([]byte, len(payload))
	if _, err := io.ReadFull(c, echo); err != nil {
		v.checkFailure(c.exposure, err)
	} else if !bytes.Equal(echo, payload) {
		v.run.w.failf("the server hands over other bytes than %s has sent after the preface", v.name)
	}
}
