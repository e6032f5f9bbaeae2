//go:build integration

package backup

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/integration/internal/rawconn"
	"github.com/klamm/klamm/integration/internal/remotetest"
)

// relay forwards connections to a broker. It shows the key of each of klamm's commands' requests
// to served, after the broker has responded and before the command learns of that.
func relay(t *testing.T, broker string, served func(kmsg.Key)) (address string) {
	address = "127.0.0.1:" + harness.FreePort(t)
	rawconn.Relay{OnResponse: func(_ net.Conn, request, response []byte) []byte {
		if bytes.Contains(request, []byte("klamm-admin")) {
			served(rawconn.KeyOf(request))
		}
		return response
	}}.Start(t, address, broker)
	return address
}

// TestKilledRestoreFinishes kills the command after a request has taken effect, and runs it again.
func TestKilledRestoreFinishes(t *testing.T) {
	t.Parallel()
	authorizer := []string{harness.Authorizer[0], "super.users=User:ANONYMOUS"}
	old := start(t, append(authorizer, withBackup)...)
	old.run(0, "topic create orders refunds -p 1")
	old.Produce("orders", "a", "b", "c")
	old.Produce("refunds", "x")
	old.run(0, "group reset-offsets billing --topic orders --topic refunds --to 1 --yes")
	old.share("workers", "orders", grouptest.Accept)
	clustertest.Expect(t, "secret\n", old.args("user set carol"), 0)
	old.run(0, "acl add User:carol read topic:orders")
	old.run(0, "quota set users/carol producer_byte_rate=111111")
	old.awaitPoint()
	old.Nodes[0].Kill()

	// The first requests to create topics and to alter configs only validate.
	for _, step := range []struct {
		key  kmsg.Key
		nth  int32
		gate bool
	}{
		{kmsg.CreateTopics, 1, false},
		{kmsg.CreateTopics, 3, true},
		{kmsg.DescribeLogDirs, 2, false},
		{kmsg.OffsetCommit, 1, true},
		{kmsg.OffsetCommit, 2, false},
		{kmsg.AlterShareGroupOffsets, 1, false},
		{kmsg.IncrementalAlterConfigs, 3, false},
		{kmsg.AlterUserSCRAMCredentials, 1, true},
		{kmsg.AlterClientQuotas, 1, false},
		{kmsg.CreateACLs, 1, false},
		{kmsg.IncrementalAlterConfigs, 4, true},
		{kmsg.ListOffsets, 1, false},
	} {
		t.Run(fmt.Sprint(step.key.Name(), "-", step.nth), func(t *testing.T) {
			if !step.gate {
				harness.Soak(t)
			}
			t.Parallel()
			n := harness.New(t, append(settings(remotetest.New(t), old.asSource()), authorizer...)...)
			var count atomic.Int32
			process := make(chan *os.Process, 1)
			address := relay(t, n.Address, func(key kmsg.Key) {
				if key == step.key && count.Add(1) == step.nth {
					_ = (<-process).Kill() // the exit status is checked
				}
			})
			n.Configure("advertised.listeners=PLAINTEXT://" + address)
			n.Restart()
			first := check.Command(t, harness.Binary(t), "restore", "--yes", "-c", n.Config(), "-b", address)
			check.NoError(t, first.Start())
			process <- first.Process
			check.Equal(t, "the first run", fmt.Sprint(first.Wait()), "signal: killed")

			s := site{World: n.World()}
			s.run(0, "restore $C --yes", "restored 2 topic(s)")
			check.Equal(t, "records", s.records("orders")+" "+s.records("refunds"), "0:a 1:b 2:c 0:x")
			check.Equal(t, "positions", [...]int64{s.position("billing", "orders"), s.position("billing", "refunds"), s.firstShared("workers", "orders")}, [...]int64{1, 1, 1})
			for _, kind := range []string{"user", "acl", "quota"} {
				s.run(0, kind+" list", "carol")
			}
			s.run(0, "config describe groups/workers", "earliest")
		})
	}
}
