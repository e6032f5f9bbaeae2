//go:build integration

package limits

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/fakebroker"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// quorum is a set of controllers, with connections like those of brokers.
type quorum struct {
	*measured
	advertised string // the address of all fake brokers

	mu     sync.Mutex
	conns  map[line]*client.Conn
	active string // address of the active controller, as far as is known
}

// line identifies one client's connection. Each client has its own, because a request waits for
// those before it.
type line struct {
	who  int32
	addr string
}

func startQuorum(t *testing.T, controllers int, settings ...string) *quorum {
	t.Helper()
	kinds := slices.Repeat([]harness.Kind{harness.Klamm}, controllers)
	q := &quorum{conns: map[line]*client.Conn{}, measured: newMeasured(t, harness.StartSplit(t, kinds, nil, settings...))}
	q.advertised = "localhost:" + harness.FreePort(t)
	t.Cleanup(func() {
		for _, c := range q.conns {
			_ = c.Close()
		}
	})
	return q
}

func (q *quorum) conn(who int32, addr string) (*client.Conn, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if c := q.conns[line{who, addr}]; c != nil && c.Err() == nil {
		return c, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	c, err := client.Dial(ctx, addr, client.Config{ClientID: "limits"})
	if err == nil {
		q.conns[line{who, addr}] = c
	}
	return c, err
}

// admin is the ID of the client that is not a broker.
const admin = -1

var errNotActive = errors.New("not the active controller")

// do sends a request to the active controller. It tries the controllers until one does not respond
// with NOT_CONTROLLER.
func do[R kmsg.Response](q *quorum, who int32, req kmsg.Request, code func(R) int16) (R, error) {
	var none R
	err := errNotActive
	for deadline := time.Now().Add(q.Patience); time.Now().Before(deadline); {
		for _, n := range q.Controllers {
			q.mu.Lock()
			active := q.active
			q.mu.Unlock()
			if active != "" && active != n.Controller {
				continue
			}
			var c *client.Conn
			if c, err = q.conn(who, n.Controller); err == nil {
				ctx, cancel := context.WithTimeout(context.Background(), q.Patience)
				var resp kmsg.Response
				resp, err = c.Request(ctx, req)
				cancel()
				if err == nil {
					answer := resp.(R)
					if protocol.Error(code(answer)) != protocol.ErrNotController {
						q.mu.Lock()
						q.active = n.Controller
						q.mu.Unlock()
						return answer, nil
					}
					err = errNotActive
				}
			}
			q.mu.Lock()
			q.active = ""
			q.mu.Unlock()
		}
		time.Sleep(2 * time.Millisecond)
	}
	return none, err
}

// activeNode is the node of the active controller.
func (q *quorum) activeNode() *harness.Node {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, n := range q.Controllers {
		if n.Controller == q.active {
			return n
		}
	}
	q.T.Fatal("nobody is known to be the active controller")
	return nil
}

// register starts a fake broker. The test fails if it is fenced before it stops.
func (q *quorum) register(id int32) *fakebroker.Broker {
	q.T.Helper()
	address, err := net.ResolveTCPAddr("tcp", q.advertised)
	check.NoError(q.T, err)
	b, err := fakebroker.Start(fakebroker.Config{
		ID:                id,
		ClusterID:         harness.ClusterID,
		Port:              uint16(address.Port),
		HeartbeatInterval: 500 * time.Millisecond,
		Send:              func(req kmsg.Request) (kmsg.Response, error) { return do(q, id, req, fakebroker.ErrorCode) },
	})
	check.NoError(q.T, err)
	q.T.Cleanup(func() { check.NoError(q.T, b.Stop()) })
	return b
}

func (q *quorum) create(req *kmsg.CreateTopicsRequest) {
	q.T.Helper()
	resp, err := do(q, admin, req, func(r *kmsg.CreateTopicsResponse) int16 { return r.Topics[0].ErrorCode })
	check.NoError(q.T, err)
	q.created(resp)
}

// size is what a node's metadata takes on disk.
func (q *quorum) size(n *harness.Node) (log, checkpoint int64) {
	q.T.Helper()
	files := check.Glob(q.T, filepath.Join(n.Data(), protocol.MetadataTopic+"-0", "*"))
	for _, file := range files {
		info, err := os.Stat(file)
		if err != nil {
			continue // it has been deleted
		}
		switch filepath.Ext(file) {
		case ".log":
			log += info.Size()
		case ".checkpoint":
			checkpoint = max(checkpoint, info.Size())
		}
	}
	return log, checkpoint
}

// stepOf begins a step in which another node joins these.
func (q *quorum) stepOf(nodes []*harness.Node) {
	q.used, q.began = 0, time.Now()
	for _, n := range nodes {
		q.used += n.Usage().CPU
	}
}

// fencing is a log line about the fencing or the eviction of a broker.
type fencing struct {
	Broker int32
	More   bool // further partitions follow
}

// fencings returns those in the logs of all controllers.
func (q *quorum) fencings() (all []fencing) {
	q.T.Helper()
	for _, n := range q.Controllers {
		for line := range strings.Lines(n.Log()) {
			if strings.HasSuffix(line, "\n") && (strings.Contains(line, `"fenced: `) || strings.Contains(line, `"evicted a broker`)) {
				var f fencing
				check.NoError(q.T, json.Unmarshal([]byte(line), &f))
				all = append(all, f)
			}
		}
	}
	return all
}
