//go:build integration

package quorum

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/protocol"
)

var (
	digestLine   = regexp.MustCompile(`^offset (\d+) epoch \d+ digest ([0-9a-f]{32})\n$`)
	snapshotLine = regexp.MustCompile(`"offset":(\d+),"digest":"([0-9a-f]{32})"`)
)

// digest returns the metadata digest of a node's directory, at an offset or at its end.
func digest(w *harness.World, dir string, at ...string) (offset int64, digest string) {
	w.T.Helper()
	args := []string{"metadata", "digest", dir}
	if len(at) > 0 {
		args = append(args, "--at", at[0])
	}
	m := digestLine.FindStringSubmatch(harness.MustRun(w.T, args...))
	if m == nil {
		w.T.Fatalf("no digest of %s", dir)
	}
	offset, err := strconv.ParseInt(m[1], 10, 64)
	check.NoError(w.T, err)
	return offset, m[2]
}

// sameDigests compares the nodes at the last offset that all of them have, and at
// those of all snapshots that any has written (invariant 8).
func sameDigests(w *harness.World) {
	w.T.Helper()
	var ends []int64
	for _, n := range w.Nodes {
		end, _ := digest(w, n.Data())
		ends = append(ends, end)
	}
	last := strconv.FormatInt(slices.Min(ends), 10)
	_, want := digest(w, w.Nodes[0].Data(), last)
	for _, n := range w.Nodes[1:] {
		if _, got := digest(w, n.Data(), last); got != want {
			w.T.Errorf("at offset %s %s has digest %s, %s %s", last, n.Data(), got, w.Nodes[0].Data(), want)
		}
	}
	snapshots := 0
	for i, writer := range w.Nodes {
		for _, m := range snapshotLine.FindAllStringSubmatch(writer.Log(), -1) {
			if offset, err := strconv.ParseInt(m[1], 10, 64); err != nil || offset > slices.Min(ends) {
				continue
			}
			snapshots++
			reader := w.Nodes[(i+1)%len(w.Nodes)]
			if _, got := digest(w, reader.Data(), m[1]); got != m[2] {
				w.T.Errorf("at offset %s %s has digest %s, the snapshot of %s says %s", m[1], reader.Data(), got, writer.Data(), m[2])
			}
		}
	}
	if snapshots == 0 {
		w.T.Error("nobody has written a snapshot")
	}
}

// died unifies the two causes of a detected failure. Fast detection applies only to a broker that
// the controller has reached before, and a broker may be killed sooner.
var died = strings.NewReplacer("session expired", "process gone")

// After kills and elections, every node has the same metadata, which says what happened and why.
func TestCausesAndDigests(t *testing.T) {
	t.Parallel()
	w := harness.NewWorld(t, harness.StartCluster(t, 3,
		"metadata.log.max.record.bytes.between.snapshots=3000", "replica.lag.time.max.ms=2000", "broker.session.timeout.ms=3000"))
	w.Create("orders", 3)
	w.AwaitISR("orders", 1, 2, 3)
	victim := w.Leader("orders")
	w.Node(victim).Kill()
	w.AwaitISR("orders", w.Others(victim)...)
	explained := died.Replace(harness.MustRun(t, "metadata", "explain", w.Node(victim%3+1).Data(), "orders/0"))
	check.Contains(t, explained,
		"orders-0 is online, under-replicated",
		fmt.Sprintf("): broker %d: process gone", victim),
		fmt.Sprintf("it is unavailable: broker %d is fenced, since offset", victim))
	w.Node(victim).Restart()
	w.AwaitISR("orders", 1, 2, 3)
	harness.Ask[*kmsg.ElectLeadersResponse](w, &kmsg.ElectLeadersRequest{TimeoutMillis: 30_000})
	w.Await("the preferred leader", func() bool { return w.Leader("orders") == victim })
	sameDigests(w)

	clustertest.Kill(w.Nodes...)
	w.Restart()
	w.AwaitISR("orders", 1, 2, 3)
	sameDigests(w)
	for _, n := range w.Nodes {
		n.Stop()
	}
	sameDigests(w)

	for _, n := range w.Nodes {
		segment := filepath.Join(n.Data(), protocol.MetadataTopic+"-0", "00000000000000000000.log")
		for _, path := range []string{n.Data(), segment} {
			for _, about := range []struct {
				object []string
				texts  []string
			}{
				{[]string{"partition", "orders/0"}, []string{
					"PARTITION_RECORD  CreateTopics by User:ANONYMOUS",
					fmt.Sprintf("PARTITION_CHANGE_RECORD  broker %d: process gone\n  leader: %d -> ", victim, victim),
					fmt.Sprintf("%d caught up", victim),
					"preferred election by User:ANONYMOUS from 127.0.0.1\n  leader: ",
				}},
				{[]string{"broker", strconv.Itoa(int(victim))}, []string{
					fmt.Sprintf("REGISTER_BROKER_RECORD  broker %d: registered\n", victim),
					fmt.Sprintf("broker %d: process gone\n  fenced: false -> true", victim),
					fmt.Sprintf("broker %d: registered after an unclean stop", victim),
					"the whole log",
				}},
			} {
				out := died.Replace(harness.MustRun(t, append([]string{"metadata", "history", "--fields", path}, about.object...)...))
				check.Contains(t, out, about.texts...)
			}
		}
	}
}
