//go:build integration

package backup

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/remotetest"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/remote/point"
)

func TestLostObjectsAreNamedAndSkipped(t *testing.T) {
	t.Parallel()
	old := start(t, withBackup)
	clustertest.CreateTopic(old.World, "orders", 1)
	var b point.Backup
	var points [4]*point.Point
	for i := range points {
		old.Produce("orders", fmt.Sprint(i))
		b, points[i] = old.awaitPoint()
	}
	old.run(0, "remote verify orders $C --crc", "0 broken")
	old.run(1, "remote verify ordres $C", `has a topic "ordres"`)
	old.Nodes[0].Kill()
	listed, err := b.Points(t.Context())
	check.NoError(t, err)
	// Unless the test has kept pace with the points, removing the others leaves gaps, which verify reports.
	code, parts := 0, []string{"4 intact, 0 broken", "atomic point " + timeOf(points[3])}
	for _, l := range listed {
		if !slices.ContainsFunc(points[:], func(p *point.Point) bool { return p.ID == l.ID }) {
			old.bucket.Remove(b.Key(l.ID))
			if l.TimeMs < points[3].ID.TimeMs {
				code, parts = 1, append(parts, "recovery points are missing")
			}
		}
	}
	old.offline(0, "remote status $C --offline --points", b.ID.String(), timeOf(points[1])+" true")
	old.offline(code, "remote verify $C --offline --crc", parts...)

	// The records are so small that each point has them all in one object.
	data := func(i int) string { return b.DataKey(points[i].Topics[0].Partitions[0].Extents[0].Object) }
	old.bucket.Write(b.Key(points[3].ID), []byte("garbage"))
	old.bucket.Remove(data(2))
	old.bucket.FlipBit(data(1), -1)
	old.offline(1, "remote verify $C --offline", "2 intact, 2 broken", b.Key(points[3].ID), data(2), "atomic point "+timeOf(points[1]))
	old.offline(1, "remote verify $C --offline --crc", "3 object(s)", data(1), "atomic point "+timeOf(points[0]))

	s := start(t, old.asSource())
	s.run(1, "restore $C --yes", data(1), "verify --crc")
	old.bucket.Write(data(1), old.bucket.Read(data(1))[:1])
	s.run(0, "restore $C --yes", "skipped point: "+timeOf(points[3]), data(2), data(1), "from the point of "+timeOf(points[0]))
	check.Equal(t, "records", s.records("orders"), "0:0")
}

func TestMetadataOfPoints(t *testing.T) {
	t.Parallel()
	s := start(t, withBackup)
	s.run(0, "topic create orders -c retention.ms=123456789")
	s.run(0, "config set brokers/1 listener.name.other.ssl.key.password=hush")
	_, before := s.awaitPoint()
	s.run(0, "topic delete orders --yes")
	s.awaitPoint()
	s.Nodes[0].Kill()
	s.offline(0, "metadata show $C configs --at "+timeOf(before), "123456789")
	s.offline(1, "metadata show $C topics/orders", "orders")
	s.offline(0, "metadata diff $C @"+timeOf(before), "orders")
	s.offline(0, "metadata diff --fields $C @"+timeOf(before), "topics/orders")
	s.offline(0, "metadata save $C -o "+t.TempDir(), "saved the state", "does not hold these secrets: listener.name.other.ssl.key.password of broker 1")
	s.offline(2, "metadata show $C --at 12", "by a time")
}

func TestHeldPointIsRestoredAndReleased(t *testing.T) {
	t.Parallel()
	s := start(t, withBackup)
	clustertest.CreateTopic(s.World, "orders", 1)
	s.Produce("orders", "a", "b")
	_, p := s.awaitPoint()
	s.run(1, "remote release $C --yes --point "+timeOf(p), "no recovery point is held")
	s.Nodes[0].Kill()
	check.NoError(t, os.RemoveAll(s.Nodes[0].Data("orders-0")))
	s.Nodes[0].Restart()
	_, p = s.awaitPoint()
	check.Equal(t, "holds", len(p.Holds), 1)
	held := grammar.FormatTime(p.Holds[0].PointMs)
	s.run(0, "restore $C --dry-run --topic orders --as before", "orders (--at "+held)
	s.run(0, "restore $C --yes --topic orders --as before --at "+held)
	check.Equal(t, "records", s.records("before"), "0:a 1:b")
	s.run(1, "remote release $C --yes --point "+timeOf(p), "these are: "+held)
	s.run(0, "remote release $C --yes --point "+held, "lost committed records")
	_, p = s.awaitPoint()
	check.Equal(t, "holds after the release", len(p.Holds), 0)
}

func TestPointThatIsNotAtomicNeedsAFlag(t *testing.T) {
	t.Parallel()
	bucket := remotetest.New(t)
	s := site{World: harness.NewWorld(t, harness.StartLed(t, 2, settings(bucket, withBackup)...)), bucket: bucket}
	s.CreateOn("orders", []int32{1})
	s.CreateOn("offline", []int32{2})
	s.Produce("orders", "a")
	s.awaitPoint()
	s.Nodes[1].Stop()
	s.Produce("orders", "b")
	s.await("restore $C --topic orders --as late --allow-non-atomic --dry-run --json", `"offsets": 2`)
	before := time.Now().UTC().Format(time.RFC3339Nano)
	s.run(0, "restore $C --topic orders --as early --yes", "needs --allow-non-atomic")
	s.run(0, "restore $C --topic orders --as late --yes --allow-non-atomic", "offline-0")
	check.Equal(t, "atomic", s.records("early"), "0:a")
	check.Equal(t, "not atomic", s.records("late"), "0:a 1:b")

	s.run(0, "topic delete orders --yes")
	s.run(0, "topic delete offline --yes")
	s.run(0, "restore $C --topic orders --yes --allow-non-atomic --skip-group typo --at "+before, `"typo" has no effect`)
	s.run(1, "restore $C --yes", "continue with --allow-non-atomic")
}
