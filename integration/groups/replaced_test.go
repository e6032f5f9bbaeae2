//go:build integration

package groups

import (
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/rawconn"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/protocol"
)

// The requests wait in the sockets of a frozen coordinator, so it handles them before the metadata
// that names its successor.
func TestFrozenCoordinatorReturnsNoOldOffset(t *testing.T) {
	t.Parallel()
	klamm := harness.Klamm
	c := harness.StartSplit(t, []harness.Kind{klamm}, []harness.Kind{klamm, klamm, klamm}, "min.insync.replicas=2", "offsets.topic.num.partitions=1")
	w := harness.NewWorld(t, c)
	w.Create("t", 1)
	w.Commit("g", "t", 10)
	w.AwaitISR(protocol.OffsetsTopic, 1, 2, 3)
	id := w.Leader(protocol.OffsetsTopic)
	fetch, commit := requests.OffsetFetch("g", "t", [16]byte{}, 0), requests.OffsetCommit("g", "t", [16]byte{}, 0, 500)
	fetch.Version, fetch.RequireStable, commit.Version = 8, true, 8
	dial := func(id int32) *rawconn.Conn {
		conn, err := rawconn.Dial(t, c.Node(id).Address, w.Patience)
		check.NoError(t, err)
		return conn
	}
	var old []*rawconn.Conn
	for range 10 {
		conn := dial(id)
		check.NoError(t, conn.Send(fetch))
		_, err := conn.Receive()
		check.NoError(t, err)
		old = append(old, conn)
	}

	c.Node(id).Signal(syscall.SIGSTOP)
	defer c.Node(id).Signal(syscall.SIGCONT)
	others := []*rawconn.Conn{dial(c.Others(id)[0]), dial(c.Others(id)[1])}
	w.Await("a successor to commit", func() bool {
		others[0], others[1] = others[1], others[0]
		check.NoError(t, others[0].Send(commit))
		resp, err := others[0].Receive()
		check.NoError(t, err)
		return resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode == 0
	})
	for _, conn := range old {
		check.NoError(t, conn.Send(fetch))
	}
	c.Node(id).Signal(syscall.SIGCONT)
	for _, conn := range old {
		resp, err := conn.Receive()
		if err != nil {
			continue // a broker that learns that it is fenced may disconnect its clients
		}
		if r := resp.(*kmsg.OffsetFetchResponse).Groups[0]; r.ErrorCode == 0 && r.Topics[0].Partitions[0].Offset != 500 {
			t.Fatalf("the replaced coordinator returned offset %d after its successor had acknowledged 500", r.Topics[0].Partitions[0].Offset)
		}
	}
}

func TestCoordinatorBelowMinISRServesOffsets(t *testing.T) {
	t.Parallel()
	klamm := harness.Klamm
	c := harness.StartSplit(t, []harness.Kind{klamm}, []harness.Kind{klamm, klamm, klamm}, "min.insync.replicas=2", "offsets.topic.num.partitions=1")
	w := harness.NewWorld(t, c)
	w.Create("t", 1)
	w.Commit("g", "t", 10)
	w.AwaitISR(protocol.OffsetsTopic, 1, 2, 3)
	id := w.Leader(protocol.OffsetsTopic)
	for _, other := range c.Others(id) {
		c.Node(other).Kill()
	}
	w.AwaitISR(protocol.OffsetsTopic, id)

	conn, err := rawconn.Dial(t, c.Node(id).Address, w.Patience)
	check.NoError(t, err)
	fetch := requests.OffsetFetch("g", "t", [16]byte{}, 0)
	fetch.Version, fetch.RequireStable = 8, true
	w.Await("the committed offset", func() bool {
		check.NoError(t, conn.Send(fetch))
		resp, err := conn.Receive()
		check.NoError(t, err)
		r := resp.(*kmsg.OffsetFetchResponse).Groups[0]
		return r.ErrorCode == 0 && r.Topics[0].Partitions[0].Offset == 10
	})
}
