//go:build integration

package limits

import (
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/integration/internal/rawconn"
)

const (
	smallNodeMemory = 512 << 20
	widePartitions  = 5000
	// stallTimeout is below the minute after which the node closes a stalled connection in any case.
	stallTimeout = 50 * time.Second
)

// smallNode is a node with 1,024 descriptors and 512 MiB, and a well-behaved client.
type smallNode struct {
	*harness.World
	node   *harness.Node
	served int64
}

// A small node holds 5,000 partitions, and serves a second client during and after each
// overload. The kernel enforces both limits.
//
// It runs alone, because building its requests takes over a GiB, which can pause the clients of
// the other tests in this process for seconds.
func TestSmallNodeSurvivesOverload(t *testing.T) {
	nodelog.Fault(t) // The node warns of each limit that the clients reach.
	n := harness.New(t, "offsets.topic.num.partitions=2", "auto.create.topics.enable=false")
	n.Wrap(harness.Need(t, "prlimit", "apt-get install util-linux"), "--nofile=1024", fmt.Sprint("--data=", smallNodeMemory))
	n.Restart()
	s := &smallNode{node: n, World: n.World(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.GzipCompression()))}
	s.CreateOn("second", []int32{1})
	s.CreateOn("wide", slices.Repeat([][]int32{{1}}, widePartitions)...)
	s.AwaitISR("wide", 1)
	var records []*kgo.Record
	var values []string
	for p := range int32(widePartitions) {
		values = append(values, fmt.Sprint(p))
		records = append(records, &kgo.Record{Topic: "wide", Partition: p, Value: []byte(values[p])})
	}
	check.NoError(t, s.Client.ProduceSync(s.Within(), records...).FirstErr())
	s.MustHave("wide", values)
	s.serveSecondClient()

	for _, overload := range overloads {
		ok := t.Run(overload.name, func(sub *testing.T) {
			s.T = sub
			defer func() { s.T = t }()
			began := time.Now()
			overload.run(s)
			applied := time.Now()
			s.serveSecondClient()
			used := n.Usage()
			sub.Logf("took %v; second client %v; peak RSS %d MiB; data segment %d MiB", applied.Sub(began), time.Since(applied), used.Peak>>20, used.Data>>20)
		})
		if !ok {
			return
		}
	}
	n.Kill()
	n.Restart()
	s.MustHave("wide", values)
	s.serveSecondClient()
}

// serveSecondClient produces, consumes on new connections, and commits.
func (s *smallNode) serveSecondClient() {
	s.T.Helper()
	s.served++
	s.Produce("second", strings.Repeat("compressible ", 100))
	s.Consume("second", int(s.served))
	s.Commit("second", "second", s.served)
}

func (s *smallNode) dial() net.Conn {
	s.T.Helper()
	conn, err := net.Dial("tcp", s.node.Address)
	check.NoError(s.T, err)
	s.T.Cleanup(func() { conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(stallTimeout))
	return conn
}

func frame(req kmsg.Request) []byte { return new(kmsg.RequestFormatter).AppendRequest(nil, req, 1) }

// exchange sends a request on a new connection. It returns nil if the node closes the connection.
func (s *smallNode) exchange(req kmsg.Request) kmsg.Response {
	conn := &rawconn.Conn{Conn: s.dial(), Timeout: stallTimeout}
	defer conn.Close()
	_ = conn.Send(req) // a refusal shows in the read
	resp, err := conn.Receive()
	if err == nil {
		return resp
	}
	if errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, rawconn.ErrMalformed) {
		s.T.Errorf("got neither a response nor a refusal: %v", err)
	}
	return nil
}

func (s *smallNode) mustClose(req kmsg.Request) {
	if s.exchange(req) != nil {
		s.T.Errorf("%s was served", kmsg.NameForKey(req.Key()))
	}
}

func mustServe[R kmsg.Response](s *smallNode, req kmsg.Request) R {
	s.T.Helper()
	resp, ok := s.exchange(req).(R)
	if !ok {
		s.T.Fatalf("%s closed its connection", kmsg.NameForKey(req.Key()))
	}
	return resp
}

func TestZeroSessionSlotsGrantNoSession(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, "max.incremental.fetch.session.cache.slots=0")
	if id := harness.AskAt[*kmsg.FetchResponse](n.World(), 1, fetchOf("t", 1)).SessionID; id != 0 {
		t.Errorf("got session %d", id)
	}
}
