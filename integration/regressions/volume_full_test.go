//go:build integration && linux

package regressions

import (
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// Another process fills the volume of a running node, which also holds its metadata log.
func TestNewReplicaWaitsForSpace(t *testing.T) {
	t.Parallel()
	n := smallVolume(t)
	c := dial(t, n.Address)
	old, doomed := createTopic(c), createTopic(c)
	mustProduce(c, old, "a")
	eventually(t, "the ballast exists", func() bool {
		info, err := os.Stat(n.Data("__cluster_metadata-0", "klamm.ballast"))
		return err == nil && info.Size() > 1<<20
	})
	fillVolume(t, n.Data("filler"))
	fresh := unique(t, "new")
	wantCode(t, "create a topic", tryCreateTopic(c, fresh).ErrorCode, protocol.None)
	for i := range 40 { // more than the last pages of the files hold
		wantCode(t, "set a config", alterTopic(c, old, op{"retention.ms", set, new("360000" + strings.Repeat("0", i%2+1))}), protocol.None)
	}
	deleteTopic(c, doomed)
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL, 0} {
		eventually(t, "the old topic is served", func() bool { return len(fetch(c, old, requests.From(0, 0)).RecordBatches) > 0 })
		if signal != 0 {
			fillVolume(t, n.Data("filler-"+signal.String()))
			restart(n, signal)
			c = dial(t, n.Address)
		}
	}
	check.NoError(t, os.Remove(n.Data("filler")))
	eventually(t, "the new topic takes records", func() bool { return produce(c, fresh, records(batch.Options{}, "b")).ErrorCode == 0 })
}

func TestLowerRetentionFreesAFullVolume(t *testing.T) {
	t.Parallel()
	n := smallVolume(t)
	c := dial(t, n.Address)
	topic, data := createTopic(c), records(batch.Options{}, strings.Repeat("x", 500_000))
	eventually(t, "the volume is full", func() bool { return produce(c, topic, data).ErrorCode == int16(protocol.ErrKafkaStorageError) })
	end := listOffset(c, topic, -1).Offset

	t.Run("produce names the cause", func(t *testing.T) {
		cmd := check.Command(t, harness.Binary(t), "topic", "produce", topic, "--bootstrap-server", n.Address, "--timeout", "2s")
		cmd.Stdin = strings.NewReader(strings.Repeat("y", 900_000) + "\n")
		if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), "KAFKA_STORAGE_ERROR") || !strings.Contains(string(out), "bytes left") {
			t.Errorf("%v: %s", err, out)
		}
	})

	wantCode(t, "lower the retention", alterTopic(c, topic, op{"retention.bytes", set, kmsg.StringPtr("1000000")}), protocol.None)
	eventually(t, "space is freed", func() bool { return left(t, n) > 40<<20 })
	wantOffsets(c, topic, end-2, end)
	mustProduce(c, topic, "a")
}
