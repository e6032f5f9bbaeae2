//go:build integration

package clients

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/apptest"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/miniotest"
)

// Only the first cluster is given this user and its ACLs.
const streamsUser = "counter"

// site is a secured cluster with a backup.
type site struct {
	*harness.World
	security *harness.Security
}

func startSite(t *testing.T, id string, bucket []string, format ...string) site {
	t.Helper()
	s := harness.NewSecurity(t, "SASL_SSL", "SCRAM-SHA-256")
	cluster := configureCluster(t, slices.Concat(s.Settings("klamm.backup.interval.ms=500"), harness.Authorizer, bucket)...)
	for _, n := range cluster.Nodes {
		harness.MustRun(t, slices.Concat([]string{"storage", "format", "-t", id, "-c", n.Config()}, s.FormatOptions(), format)...)
	}
	return site{runCluster(t, cluster, s.Options("admin")...), s}
}

// command returns the arguments with which klamm runs a command as a super user.
func (s site) command(words ...string) []string {
	return append(words, "-b", clustertest.Servers(s.World), "--command-config", s.security.CommandConfig("admin", harness.Password("admin")))
}

func (s site) streamsSettings() []string {
	return strings.Split(string(check.ReadFile(s.T, s.security.CommandConfig(streamsUser, harness.Password(streamsUser)))), "\n")
}

// awaitPoint waits for an atomic recovery point that has all that is committed now.
func (s site) awaitPoint() {
	s.T.Helper()
	now, command := time.Now().UnixMilli(), s.command("cluster", "health", "--json")
	s.Await("an atomic recovery point", func() bool {
		var health admin.Health
		out, _, _ := harness.Run(s.T, command...)
		return json.Unmarshal([]byte(out), &health) == nil && health.Backup != nil && health.Backup.AtomicMs > now
	})
}

func TestStreamsCountsExactlyOnceAfterARestore(t *testing.T) {
	harness.Soak(t)
	harness.NotInProduction(t, "clusters with their own security")
	classPath := harness.JavaClassPath(t, "testdata/applications/streams/rocksdb-pom.xml", "StreamsCount.java")
	minio := miniotest.Start(t)

	var safe int // the inputs whose results precede an atomic point
	// The end of the subtest also kills the application, and removes its state.
	if !t.Run("the lost site", func(t *testing.T) { safe = loseSite(t, classPath, minio.Settings("lost")) }) {
		return
	}

	s := startSite(t, "dGhlLXNlY29uZC1zaXRlLg", append(minio.Settings("new"), "klamm.remote.source.url="+minio.Config("lost").URL))
	t.Log(harness.MustRun(t, s.command("restore", "-c", s.Nodes[0].Config(), "--yes")...))
	w, input := pipelineOn(s.World), apptest.StartReader(s.World, apptest.InputTopic)
	count := int(w.Count(apptest.InputTopic))
	w.await("the restored input", func() bool { return len(input.All()) == count })
	w.awaitResults(safe)
	w.logf("%d inputs and at least %d results are restored", count, len(w.output.All()))

	w.startStreams("restored", classPath, s.streamsSettings()...)
	w.await("a result for each restored input", func() bool { return len(w.output.All()) >= count })
	restored := sortedNumbers(input.All())
	if got := sortedNumbers(w.output.All()); !slices.Equal(got, restored) {
		t.Fatalf("the results are those of\n%v\nbut the restored input is\n%v", got, restored)
	}

	// Further input for every key shows each count in the store. It also fills the gaps between the partitions' ends.
	producer := w.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	w.input = apptest.FinishedFeed(slices.Max(restored) + 1 + apptest.Keys*apptest.Partitions)
	for n := range w.input.Count() {
		if _, found := slices.BinarySearch(restored, n); !found {
			check.NoError(t, producer.ProduceSync(w.Within(), apptest.InputRecord(n)).FirstErr())
		}
	}
	w.verify(apptest.Counted)
	s.awaitPoint()
}

// loseSite runs the application while brokers are killed, and destroys all disks during a transaction.
// It returns the number of inputs whose results the backup must have.
func loseSite(t *testing.T, classPath string, bucket []string) int {
	s := startSite(t, harness.ClusterID, bucket, "--add-scram", fmt.Sprintf("SCRAM-SHA-256=[name=%s,password=%s]", streamsUser, harness.Password(streamsUser)))
	for _, rule := range [][]string{
		{"read", "topic:" + apptest.InputTopic, "group:" + apptest.StreamsGroup},
		{"write", "topic:" + apptest.OutputTopic},
		{"all", "topic:" + apptest.StreamsGroup, "transactional-id:" + apptest.StreamsGroup, "--prefixed"},
	} {
		harness.MustRun(t, s.command(append([]string{"acl", "add", "User:" + streamsUser}, rule...)...)...)
	}
	w := pipelineOn(s.World)
	w.input = apptest.FeedTopic(w.World)
	w.startStreams("streams", classPath, append(s.streamsSettings(), "session.timeout.ms=6000", "heartbeat.interval.ms=1000")...)
	w.catchUp()
	killBackupCoordinator := func(w *pipeline) { w.killBroker(w.World, 1, "which takes the recovery points") }
	for _, inject := range []fault{killCoordinator, killApplication, killBackupCoordinator, killOutputLeader} {
		inject(w)
		w.catchUp()
	}
	safe := w.output.Current().FirstMissing
	s.awaitPoint()
	w.awaitKillMoment()
	clustertest.Kill(w.Nodes...)
	for _, n := range w.Nodes {
		check.NoError(t, os.RemoveAll(n.Data()))
	}
	w.logf("destroyed all disks at input %d", w.input.Count())
	return safe
}

func sortedNumbers(results []apptest.Result) (numbers []int) {
	for _, r := range results {
		numbers = append(numbers, r.Number)
	}
	slices.Sort(numbers)
	return numbers
}
