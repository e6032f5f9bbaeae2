//go:build integration

package storage

import (
	"encoding/binary"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/aged"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/protocol/client"
)

// A former leader returns with one record that its successor lacks.
func TestAgedTruncationCostsOnlyTheRecentWrites(t *testing.T) {
	parallelInGate(t)
	log := aged.MustGenerate(t, aged.Records(gateOrSoak(32<<20, 500<<20)))
	for name, signal := range map[string]syscall.Signal{
		"stopped":               syscall.SIGTERM,
		"killed":                syscall.SIGKILL,
		"frozen during a fetch": syscall.SIGSTOP,
	} {
		t.Run(name, func(t *testing.T) {
			w, leader, follower := startDiverged(t, log)
			former := w.Node(leader)
			var before aged.IO
			if signal == syscall.SIGSTOP {
				leaveFetchUnread(w, former)
				former.Signal(signal)
				before = ioOf(t, former)
			} else {
				former.End(signal)
			}
			w.Node(follower).Restart()
			awaitLeadership(w, follower)
			if signal == syscall.SIGSTOP {
				former.Signal(syscall.SIGCONT)
			} else {
				former.Restart()
			}
			w.Await("the former leader to truncate", func() bool {
				info, err := os.Stat(former.Data(agedTopic+"-0", "00000000000000000000.log"))
				return err == nil && info.Size() == log.Bytes
			})
			w.AwaitISR(agedTopic, 2, 3)
			mustEndAt(w, log.LEO)
			after := ioOf(t, former)
			bytesAtMost(t, "read", after.Read-before.Read, 8<<20)
			bytesAtMost(t, "written", after.Written-before.Written, 8<<20)
		})
	}
}

// startDiverged gives brokers 2 and 3 a log, stops the follower, and writes one more record.
// min.insync.replicas keeps that record uncommitted, and the follower eligible.
func startDiverged(t *testing.T, log *aged.Log) (w *harness.World, leader, follower int32) {
	t.Helper()
	c := harness.StartLed(t, 3, append([]string{"min.insync.replicas=2"}, aged.Settings...)...)
	w = harness.NewWorld(t, c, kgo.MetadataMinAge(10*time.Millisecond), kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	w.CreateOn(agedTopic, []int32{2, 3})
	w.AwaitISR(agedTopic, 2, 3)
	for _, n := range c.Nodes[1:] {
		n.Stop()
		check.NoError(t, log.Copy(n.Data(), agedTopic))
	}
	leader, follower = 3, 2
	w.Node(leader).Restart()
	awaitLeadership(w, leader)
	w.Node(follower).Restart()
	w.AwaitISR(agedTopic, 2, 3)
	w.Node(follower).Stop()
	w.AwaitISR(agedTopic, leader)
	w.Produce(agedTopic, "unreplicated")
	return w, leader, follower
}

// awaitLeadership asks only the broker itself, because the world's client might wait for a frozen one.
func awaitLeadership(w *harness.World, id int32) {
	w.T.Helper()
	conn, err := client.Dial(w.Within(), w.Node(id).Address, client.Config{})
	check.NoError(w.T, err)
	defer conn.Close()
	w.Await("a new leader", func() bool {
		resp, err := harness.MetadataRequest(agedTopic).RequestWith(w.Within(), conn)
		check.NoError(w.T, err)
		return resp.Topics[0].Partitions[0].Leader == id
	})
}

// leaveFetchUnread makes a node hold the start of its segment, for a response that exceeds the
// sockets' buffers.
func leaveFetchUnread(w *harness.World, n *harness.Node) {
	w.T.Helper()
	conn, err := net.Dial("tcp", n.Address)
	check.NoError(w.T, err)
	w.T.Cleanup(func() { conn.Close() })
	check.NoError(w.T, conn.SetDeadline(time.Now().Add(w.Patience)))
	from := requests.From(0, 0)
	from.PartitionMaxBytes = 16 << 20
	req := requests.Fetch(agedTopic, [16]byte{}, from)
	req.Version, req.MaxBytes = 12, from.PartitionMaxBytes
	_, err = conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1))
	check.NoError(w.T, err)
	var size int32
	check.NoError(w.T, binary.Read(conn, binary.BigEndian, &size))
	if size < req.MaxBytes/2 {
		w.T.Fatalf("the fetch response has only %d bytes", size)
	}
}
