//go:build integration

package upgrade

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/aged"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/txntest"
)

const crashedTopic = "crashed"

var crashedSettings = append([]string{
	"transaction.state.log.num.partitions=1",
	"transaction.state.log.replication.factor=1",
	"transaction.state.log.min.isr=1",
}, aged.Settings...)

var releasesWithoutResumePoints = []string{harness.FirstRelease, "5fcbb13", "cd980a53", "bfd54c24"}

func TestReleaseOpensACrashedDirectory(t *testing.T) {
	t.Parallel()
	for _, release := range harness.Releases(t) {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			n := harness.Configured(t, harness.Klamm, crashedSettings...)
			useRelease := func() { n.Use(harness.Release(t, release)) }
			useRelease()
			n.Format() // with the features that the release knows
			n.Use(harness.Binary(t))
			n.Restart()
			crashBackAndForth(n.World(kgo.MetadataMinAge(10*time.Millisecond)), otherSoftware{
				use:             useRelease,
				hasTransactions: release != harness.FirstRelease,
				hasResumePoints: !slices.Contains(releasesWithoutResumePoints, release),
			})
		})
	}
}

func TestMixedKafkaOpensACrashedDirectory(t *testing.T) {
	harness.Soak(t)
	w := newWorld(t, harness.StartSplit(t, kinds(1, harness.Klamm), kinds(1, harness.Klamm), crashedSettings...))
	crashBackAndForth(w, otherSoftware{use: func() { w.Node(1).Become(harness.Kafka) }, hasTransactions: true})
}

// otherSoftware is Kafka or a release of klamm.
type otherSoftware struct {
	use             func() // selects it for the broker's next process
	hasTransactions bool
	// hasResumePoints is set if it keeps the indexes of a growing segment. Otherwise it must remove them.
	hasResumePoints bool
}

// crashBackAndForth kills the only broker after a resume point, and starts the other
// software. That writes more and is killed too, so an index that it had ignored would be stale.
func crashBackAndForth(w *harness.World, other otherSoftware) {
	t, n := w.T, w.Node(1)
	clustertest.CreateTopic(w, crashedTopic, 1, "segment.bytes=1048576")
	log := &crashedLog{w: w}
	growingIndexes := n.Data(crashedTopic+"-0", "*.open.deleted")

	log.write(18) // fills the first segment
	log.crashAfterResumePoint()
	check.Equal(t, "growing indexes after the crash", len(check.Glob(t, growingIndexes)), 3)

	other.use()
	log.restartAndCheck()
	keptIndexes := 0
	if other.hasResumePoints {
		keptIndexes = 3
	}
	check.Equal(t, "growing indexes under the other software", len(check.Glob(t, growingIndexes)), keptIndexes)
	if other.hasTransactions {
		log.checkCommitted()
		log.write(2)
	}
	w.Produce(crashedTopic, "plain"+resumePadding)
	log.committed = append(log.committed, "plain")
	log.records++
	log.crash()

	n.Become(harness.Klamm)
	n.Use(harness.Binary(t))
	log.restartAndCheck()
	log.checkCommitted()
	log.crashAfterResumePoint()
	log.restartAndCheck()
	log.checkCommitted()
	n.Stop()
	harness.MustRun(t, "fsck", n.Data())
}

// crashedLog is a partition of transactions, and what it must contain.
type crashedLog struct {
	w         *harness.World
	committed []string // without their padding
	records   int      // committed or aborted
	end       int64    // at the last crash
}

// resumePadding makes one record large enough for a resume point.
var resumePadding = strings.Repeat(" ", 64<<10)

// write adds large transactions, and aborts every second one.
func (l *crashedLog) write(transactions int) {
	p := txntest.Start(l.w, "writer", txntest.V1)
	for range transactions / 2 {
		l.send(p, "aborted"+resumePadding)
		p.Abort()
		l.commit(p, resumePadding)
	}
}

func (l *crashedLog) send(p *txntest.Producer, value string) (offset int64) {
	l.records++
	return p.Send(crashedTopic, 0, value)
}

func (l *crashedLog) commit(p *txntest.Producer, padding string) {
	value := fmt.Sprint("committed-", len(l.committed))
	l.send(p, value+padding)
	p.Commit()
	p.AwaitState("CompleteCommit")
	l.committed = append(l.committed, value)
}

// crashAfterResumePoint aborts one transaction that spans the last resume point, and one after it.
func (l *crashedLog) crashAfterResumePoint() {
	p := txntest.Start(l.w, "writer", txntest.V1)
	offset := l.send(p, "aborted across"+resumePadding)
	aged.AwaitResumePoints(l.w.T, l.w.Node(1), crashedTopic, offset+1)
	p.Abort()
	l.send(p, "aborted after")
	p.Abort()
	l.commit(p, "")
	l.crash()
}

func (l *crashedLog) crash() {
	l.end = l.w.Count(crashedTopic)
	l.w.Node(1).Kill()
}

func (l *crashedLog) restartAndCheck() {
	t := l.w.T
	t.Helper()
	l.w.Node(1).Restart()
	check.Equal(t, "end offset", l.w.Count(crashedTopic), l.end)
	check.Equal(t, "records", len(l.w.Consume(crashedTopic, l.records)), l.records)
}

func (l *crashedLog) checkCommitted() {
	t := l.w.T
	t.Helper()
	values := txntest.Committed(l.w, crashedTopic)
	for i := range values {
		values[i] = strings.TrimSuffix(values[i], resumePadding)
	}
	if !slices.Equal(values, l.committed) {
		t.Fatalf("a read_committed consumer gets %q, want %q", values, l.committed)
	}
}
