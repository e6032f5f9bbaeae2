//go:build integration

package operations

import (
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/integration/internal/requests"
)

func backupTo(bucket string, more ...string) []string {
	return append(more, "remote.log.storage.system.enable=true", "klamm.remote.url=file://"+bucket, "klamm.backup.interval.ms=200")
}

// awaitHealthText waits until klamm cluster health has a verdict and prints a text.
func awaitHealthText(w *harness.World, healthy bool, text string) (out string) {
	w.T.Helper()
	w.Await("health with "+text, func() (ok bool) {
		out, _, ok = harness.Run(w.T, "cluster", "health", "-b", w.Nodes[0].Address)
		return ok == healthy && strings.Contains(out, text)
	})
	return out
}

func TestHealthShowsTheBackupAndItsLostObjects(t *testing.T) {
	t.Parallel()
	bucket := t.TempDir()
	n := harness.Start(t, backupTo(bucket, "klamm.remote.delete.delay.ms=1000", "klamm.metrics.listener=127.0.0.1:0")...)
	w := n.World()
	awaitHealthText(w, true, "the newest atomic recovery point is")

	address := "localhost:" + harness.FreePort(t)
	harness.StartProcess(t, "console", []string{harness.Binary(t), "console", "--listen", address, "-b", n.Address}, func(string) {})
	w.Await("the age in the console", func() bool {
		_, page := clustertest.Get("http://" + address)
		return strings.Contains(page, "Backup age") && !strings.Contains(page, "No point")
	})

	data := check.Glob(t, bucket+"/*/backup/data")[0]
	nodelog.Fault(t)
	w.Await("lost objects in the metrics", func() bool {
		_ = os.RemoveAll(data) // an upload can interfere, so this is repeated
		metrics, _ := n.Metrics()
		return metrics["klamm_backup_lost_objects_total"] > 0 && metrics[`klamm_backup_points_total{kind="atomic"}`] > 0
	})
	awaitHealthText(w, true, "of the backup missing, archived or damaged")
}

func TestHealthShowsWhyTheBackupIsStale(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	w := harness.NewWorld(t, harness.StartLed(t, 3, backupTo(t.TempDir())...))
	w.Pause *= 100
	w.CreateOn("orders", []int32{3})
	awaitHealthText(w, true, "the newest atomic recovery point is")
	w.Node(3).Kill()
	awaitHealthText(w, false, "that broker 1 knows is")
	check.Contains(t, awaitHealthText(w, false, "that broker 2 knows is"), "is not atomic: orders-0: it has no leader")
	w.Node(3).Restart()
	awaitHealthText(w, true, "the newest atomic recovery point is")
}

func TestHealthShowsABrokerWithoutTheBackupsBucket(t *testing.T) {
	t.Parallel()
	nodelog.Expect(t, "tiered storage is off")
	w := harness.NewWorld(t, harness.StartLed(t, 2, append(backupTo(t.TempDir()), "klamm.backup.interval.ms=0")...))
	w.Node(2).Stop()
	w.Node(2).Configure("remote.log.storage.system.enable=false")
	w.Node(2).Restart()
	check.Equal(t, "a backup is shown", strings.Contains(awaitHealthText(w, true, "healthy"), "backup"), false)
	resp := harness.AskAt[*kmsg.IncrementalAlterConfigsResponse](w, 1,
		requests.AlterConfigs(requests.Changes(kmsg.ConfigResourceTypeBroker, "", "klamm.backup.interval.ms=200")))
	check.Equal(t, "error code", resp.Resources[0].ErrorCode, 0)
	check.Contains(t, awaitHealthText(w, false, "broker 2 has no bucket"), "no atomic recovery point")
}
