//go:build integration

package operations

import (
	"maps"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/promtest"
	"github.com/klamm/klamm/integration/internal/txntest"
	"github.com/klamm/klamm/internal/security/certs/certstest"
	"github.com/klamm/klamm/protocol/batch"
)

// withGroup starts a cluster with a topic on both brokers, and a group that has committed in it.
func withGroup(t *testing.T, settings ...string) *monitored {
	t.Helper()
	return withGroupAndDefaultSessions(t, append(settings, shortSessions...)...)
}

func withGroupAndDefaultSessions(t *testing.T, settings ...string) *monitored {
	t.Helper()
	w := splitMonitored(t, append(settings, "offsets.topic.replication.factor=1", "offsets.topic.num.partitions=1", "klamm.metrics.lag.interval.ms=200")...)
	w.Restart()
	w.CreateOn("orders", []int32{1, 2})
	w.Produce("orders", "a")
	w.Commit("billing", "orders", 0)
	return w
}

func TestDashboardHasDataAndHealthyClusterNoAlerts(t *testing.T) {
	t.Parallel()
	w := withGroupAndDefaultSessions(t, backupTo(t.TempDir())...)
	p := w.startPrometheus()
	w.Consume("orders", 1)
	w.createInvalidTopics()
	for _, query := range w.dashboardQueries() {
		w.Await("data for "+query, func() bool {
			if strings.Contains(query, "Produce") {
				w.Produce("orders", "b")
			}
			return p.HasData(query)
		})
	}
	// A Produce request may really take a second here, and the disk be short of space.
	w.Await("no alerts", func() bool {
		alerts := p.Firing()
		delete(alerts, "KlammSlowProduce")
		delete(alerts, "KlammDiskShortOfSpace")
		return len(alerts) == 0
	})
	w.Node(2).Kill()
	p.AwaitAlert("KlammUnderReplicatedPartitions", "Cluster klamm has 1 under-replicated")
}

const seriesFile = "testdata/monitoring/series.yaml"

// Series that vanish or begin late take hours to cause, so promtool simulates them.
func TestAlertsFireOnSimulatedSeries(t *testing.T) {
	t.Parallel()
	promtool := promtest.Promtool(t)
	if out, err := check.Command(t, promtool, "test", "rules", seriesFile, "testdata/monitoring/names.yaml").CombinedOutput(); err != nil {
		t.Errorf("promtool: %v\n%s", err, out)
	}
}

func TestEveryAlertFires(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	w := withGroup(t)
	sick, breakSick := w.sickNode()
	w.CreateOn("strict", []int32{1, 2})
	w.CreateOn("single", []int32{2})
	w.SetTopicConfigs("orders", "unclean.leader.election.enable=true")
	w.SetTopicConfigs("strict", "min.insync.replicas=2")
	p := w.startPrometheus()

	check.NoError(w.T, w.Client.ProduceSync(w.Within(), &kgo.Record{Topic: "strict", Timestamp: time.Now().Add(-time.Hour)}).FirstErr())
	w.Commit("reports", "strict", 0)
	breakSick()
	p.AwaitAlert("KlammGroupLagging", "Group reports is 1h")
	p.AwaitAlert("KlammCertificateExpiring", "listener EXTERNAL on "+w.listeners[sick])
	p.AwaitAlert("KlammHangingTransaction", w.listeners[sick])
	p.AwaitAlert("KlammDamagedLog", "Partition damaged-0")
	p.AwaitAlert("KlammLogDirectoryOffline", sick.Data()+"2")
	sick.Kill()

	// Writes with acks=all wait until the frozen follower is fenced.
	w.Node(2).Signal(syscall.SIGSTOP)
	w.produceInParallel("orders")
	p.AwaitAlert("KlammSlowProduce", w.listeners[w.Node(1)])
	w.Node(2).Kill()
	p.AwaitAlert("KlammNodeDown", w.listeners[w.Node(2)])
	p.AwaitAlert("KlammUnderReplicatedPartitions", "has 2 under-replicated")
	p.AwaitAlert("KlammUnderMinISR", "has 1 partitions")
	p.AwaitAlert("KlammOfflinePartitions", "without a leader")

	w.Node(1).Kill()
	w.Node(2).Restart()
	p.AwaitAlert("KlammUncleanLeaderElection", "Cluster klamm")
	w.Controllers[0].Kill()
	p.AwaitAlert("KlammNoActiveController", "Cluster klamm")
	p.AwaitAlert("KlammNodeNotReady", "klamm probe "+w.listeners[w.Node(2)])
	series := check.ReadFile(w.T, seriesFile)
	maps.DeleteFunc(p.Unfired, func(alert string, _ bool) bool { return strings.Contains(string(series), "alertname: "+alert+"\n") })
	if len(p.Unfired) > 0 {
		t.Errorf("neither this test nor %s causes the alerts %v", seriesFile, p.Unfired)
	}
}

// produceInParallel sends enough requests to outweigh the earlier ones in a percentile.
func (w *monitored) produceInParallel(topic string) {
	const producers = 20
	results := make(chan error, producers) // one for each
	for range producers {
		w.NewClient(kgo.DisableIdempotentWrite()).Produce(w.Within(), &kgo.Record{Topic: topic}, func(_ *kgo.Record, err error) { results <- err })
	}
	for range producers {
		check.NoError(w.T, <-results)
	}
}

// sickNode starts a healthy cluster of one node. fail gives it a damaged log, a hanging
// transaction, a failed log directory and a certificate that is about to expire.
func (w *monitored) sickNode() (n *harness.Node, fail func()) {
	t := w.T
	n = harness.New(t, "klamm.scrub.interval.ms=100", "replica.high.watermark.checkpoint.interval.ms=100", "transaction.state.log.num.partitions=1",
		"transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1")
	w.listen(n)
	n.Restart()
	own := n.World()
	own.CreateOn("damaged", []int32{1})
	own.CreateOn("hanging", []int32{1})
	own.Produce("damaged", "first")
	own.Produce("damaged", "second")
	return n, func() {
		producer := txntest.Start(own, "hanging", txntest.V1)
		producer.Send("hanging", 0, "a")
		segment := n.Segments("hanging", 0)[0]
		withoutMarker, err := os.Stat(segment)
		check.NoError(w.T, err)
		producer.Commit()
		producer.AwaitState("CompleteCommit")
		n.Kill()
		check.NoError(w.T, os.Truncate(segment, withoutMarker.Size()))
		w.addExpiringListener(n)
		second := n.Data() + "2"
		n.Configure("log.dirs=" + n.Data() + "," + second)
		n.Format("--ignore-formatted")
		n.Restart()
		own.CreateOn("lost", []int32{1}) // in the empty directory
		own.Produce("lost", "a")
		check.NoError(w.T, os.Rename(second, second+".gone"))
		n.FlipBit(n.Segments("damaged", 0)[0], batch.HeaderSize+8)
	}
}

func (w *monitored) addExpiringListener(n *harness.Node) {
	t := w.T
	ca := certstest.NewCA(t, "ca")
	settings := []string{
		"listeners=PLAINTEXT://" + n.Address + ",CONTROLLER://" + n.Controller + ",EXTERNAL://localhost:" + harness.FreePort(t),
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,EXTERNAL:SSL",
	}
	for key, value := range certstest.Settings(t, certstest.PEM, ca.Issue(t, "node", certstest.ValidFor(6*time.Hour)), ca) {
		settings = append(settings, key+"="+value)
	}
	n.Configure(settings...)
}
