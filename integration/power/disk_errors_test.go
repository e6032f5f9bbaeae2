//go:build integration

package power

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/linux"
	"github.com/klamm/klamm/integration/internal/loopdisk"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/integration/internal/txntest"
	"github.com/klamm/klamm/protocol/batch"
)

// thinVolume is one node whose log directory is thinly provisioned from a pool. Its metadata log is elsewhere.
type thinVolume struct {
	*site
	node *harness.Node
	disk *loopdisk.Disk
	pool string
}

func startOnThinVolume(t *testing.T, fs loopdisk.FileSystem) *thinVolume {
	const volumeBytes = 320 << 20
	nodelog.Fault(t)
	cluster := harness.ConfiguredCluster(t, harness.Klamm, 1, "metadata.log.dir="+t.TempDir(), "klamm.scrub.bytes.per.second=0", withoutCheckpoints)
	v := &thinVolume{node: cluster.Nodes[0], pool: t.TempDir()}
	check.NoError(t, linux.MountTmpfs(v.pool, fmt.Sprint("size=", volumeBytes+20<<20)))
	t.Cleanup(func() { check.NoError(t, linux.Detach(v.pool)) })
	v.disk = clustertest.MountDiskOf(t, v.node, fs, v.pool, volumeBytes)
	v.node.Format()
	cluster.Restart()
	v.site = &site{World: harness.NewWorld(t, cluster, kgo.MetadataMinAge(100*time.Millisecond), kgo.RecordPartitioner(kgo.ManualPartitioner()))}
	return v
}

// exhaustPool lets each write of a new block fail while a function runs.
func (v *thinVolume) exhaustPool(during func()) {
	check.NoError(v.T, v.disk.Thin())
	filler := filepath.Join(v.pool, "filler")
	if err := os.WriteFile(filler, make([]byte, 340<<20), 0o600); err == nil {
		v.T.Fatal("the pool is not full")
	}
	during()
	check.NoError(v.T, os.Remove(filler))
}

func TestRetryAfterAFailedSyncIsOnTheDisk(t *testing.T) {
	onEachFileSystem(t, func(t *testing.T, fs loopdisk.FileSystem) {
		v := startOnThinVolume(t, fs)
		clustertest.CreateOnAll(v.World, "orders", 1, flushMode)
		v.write("orders", 1, 1)
		value := strings.Repeat(rand.Text(), 3000)
		records := requests.Batch(batch.Options{Producer: &batch.Producer{ID: 7}}, batch.Record{Timestamp: time.Now().UnixMilli(), Value: []byte(value)})
		topicID := v.TopicID("orders")
		send := func() error {
			resp, err := requests.Produce("orders", topicID, 0, records).RequestWith(v.Within(), v.Client.Broker(1))
			if err != nil {
				return err
			}
			return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
		}
		v.exhaustPool(func() {
			if send() == nil {
				t.Fatal("the sync has not failed")
			}
			v.node.Kill()
		})
		v.node.Restart()
		v.eventually(send)
		v.node.Stop()
		check.NoError(t, v.disk.Remount())
		v.node.Restart()
		v.MustHave("orders", []string{"1", value})
	})
}

func TestOldErrorOfAnotherProgramFailsNoLog(t *testing.T) {
	onEachFileSystem(t, func(t *testing.T, fs loopdisk.FileSystem) {
		const partitions = 32
		v := startOnThinVolume(t, fs)
		clustertest.CreateOnAll(v.World, "orders", partitions, flushMode)
		v.node.Stop()
		v.exhaustPool(func() {
			if out, err := check.TryOutput(t, "", "dd", "if=/dev/urandom", "of="+v.node.Data("other"), "bs=1M", "count=8", "conv=fdatasync"); err == nil {
				t.Fatalf("the other program's sync has not failed: %s", out)
			}
		})
		v.node.Restart()
		v.Await("a shared sync to report the error", func() bool {
			var records []*kgo.Record
			for p := range int32(partitions) {
				records = append(records, &kgo.Record{Topic: "orders", Partition: p, Value: []byte("record")})
			}
			check.NoError(t, v.Client.ProduceSync(v.Within(), records...).FirstErr())
			return strings.Contains(v.node.Log(), "syncfs")
		})
		v.awaitHealthy()
	})
}

func TestOfflineReplicaDoesNotTurnALaterCrashIntoAnOutage(t *testing.T) {
	onEachFileSystem(t, func(t *testing.T, fs loopdisk.FileSystem) {
		s := startSite(t, fs, 1)
		m := s.machines[0]
		for _, topic := range []string{"orders", "broken"} {
			clustertest.CreateOnAll(s.World, topic, 1)
			s.write(topic, 1, 100)
		}
		s.rest()
		cut(m)
		check.WriteFile(t, m.Data("broken-0", "partition.metadata"), "damaged")
		s.Restart()
		s.write("orders", 101, 101)
		s.acknowledgeLosses()
		s.Await("the record of the boot", func() bool { return strings.Count(string(check.ReadFile(t, m.Data("klamm.boot"))), `:0"`) == 1 })
		m.Kill()
		s.Restart()
		s.write("orders", 102, 102)
		check.Equal(t, "the losses", fmt.Sprint(s.losses()), "[]")
	})
}

// The records are intact, but under the old protocol the partition cannot tell that no marker is lost.
func TestLossBeginsAtATransactionThatWasOpen(t *testing.T) {
	onEachFileSystem(t, func(t *testing.T, fs loopdisk.FileSystem) {
		s := startSite(t, fs, 1, withoutCheckpoints)
		s.useTransactionsV1()
		clustertest.CreateOnAll(s.World, "orders", 1)
		producer := txntest.Start(s.World, "writer", txntest.V1)
		producer.Send("orders", 0, "1")
		producer.Commit()
		producer.AwaitState("CompleteCommit")
		producer.Send("orders", 0, neverCommitted)
		s.rest()
		s.outage()
		txntest.Start(s.World, "writer", txntest.V1)
		s.endOpenTransactions()
		s.mustReportLoss("orders", 2, 2)
	})
}
