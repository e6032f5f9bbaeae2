//go:build integration

package upgrade

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin/migrate"
	"github.com/klamm/klamm/integration/harness"
)

var migrationSettings = []string{
	"min.insync.replicas=2", "offsets.topic.num.partitions=3", "group.initial.rebalance.delay.ms=0",
	"broker.session.timeout.ms=4000", "broker.heartbeat.interval.ms=500",
	"initial.broker.registration.timeout.ms=180000", // six JVMs start slowly on a busy machine
	// Logs then have snapshots, at other offsets on each node.
	"metadata.log.max.record.bytes.between.snapshots=2048",
}

// migrated is a cluster of three brokers, and what has been written to it.
type migrated struct {
	*harness.World
	topics []string
}

func newMigrated(t *testing.T, c *harness.Cluster, opts ...kgo.Opt) *migrated {
	t.Helper()
	w := &migrated{World: harness.NewWorld(t, c, append(opts, kgo.MetadataMinAge(100*time.Millisecond))...)}
	w.Pause = 50 * time.Millisecond
	return w
}

// write checks all that was written so far, and adds a topic, a record in each topic and a group's offset.
func (w *migrated) write(topic string) {
	w.T.Helper()
	w.Await("three unfenced brokers", func() bool {
		resp, err := kmsg.NewPtrMetadataRequest().RequestWith(w.Within(), w.Client)
		return err == nil && len(resp.Brokers) == 3
	})
	w.Create(topic, 1)
	w.topics = append(w.topics, topic)
	adm := kadm.NewClient(w.Client)
	for i, old := range w.topics {
		w.AwaitISR(old, 1, 2, 3)
		w.Produce(old, topic)
		if got, want := w.Consume(old, len(w.topics)-i), slices.Sorted(slices.Values(w.topics[i:])); !slices.Equal(got, want) || w.Count(old) != int64(len(want)) {
			w.T.Fatalf("%s has %q of %d records, want %q", old, got, w.Count(old), want)
		}
	}
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, 1, -1)
	w.Await("an offset commit", func() bool { return adm.CommitAllOffsets(w.Within(), "group", offsets) == nil })
	w.Await("the group's offset in each topic", func() bool {
		committed, err := adm.FetchOffsets(w.Within(), "group")
		return err == nil && committed.Ok() && len(committed) == len(w.topics)
	})
}

// check runs klamm storage migrate check, whose exit code must match its blockers.
func (w *migrated) check(args ...string) (report migrate.Report) {
	w.T.Helper()
	out, errOut, ok := harness.Run(w.T, append([]string{"migrate", "check", "--json"}, args...)...)
	if err := json.Unmarshal([]byte(out), &report); err != nil || ok != (len(report.Blockers) == 0) {
		w.T.Fatalf("migrate check: success %t, %v\n%s%s", ok, err, out, errOut)
	}
	return report
}

func mentions(texts []string, part string) bool {
	return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(text, part) })
}
