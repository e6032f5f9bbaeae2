//go:build integration

package quorum

import (
	"encoding/json"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// offsetOf returns the offset of the newest state that a directory or cluster has.
func offsetOf(w *harness.World, source ...string) int {
	w.T.Helper()
	offset, err := strconv.Atoi(strings.TrimSpace(harness.MustRun(w.T, slices.Concat([]string{"metadata", "show"}, source, []string{"image/offset"})...)))
	check.NoError(w.T, err)
	return offset
}

// sameAsDirectory checks that the commands print the same with flags as with a directory.
func sameAsDirectory(w *harness.World, dir string, from int, flags ...string) {
	w.T.Helper()
	end := offsetOf(w, flags...)
	w.Await("the directory to have the same records", func() bool { return offsetOf(w, dir) >= end })
	at := strconv.Itoa(end)
	for _, command := range []string{"show --fields topics", "show --json brokers", "history topics/orders", "history --fields topics/orders", "history --json brokers/1", "explain orders", "explain --json orders/0"} {
		words := strings.Fields("metadata " + command)
		verb, object := append(words[:len(words)-1:len(words)-1], "--at", at), words[len(words)-1:]
		got, want := harness.MustRun(w.T, slices.Concat(verb, flags, object)...), harness.MustRun(w.T, slices.Concat(verb, []string{dir}, object)...)
		if got != want {
			w.T.Errorf("%s with %v:\n%s\nwith the directory:\n%s", command, flags, got, want)
		}
	}
	states := []string{"@" + strconv.Itoa(from), "@" + at}
	got, want := harness.MustRun(w.T, slices.Concat([]string{"metadata", "diff", "--fields"}, flags, states)...), harness.MustRun(w.T, "metadata", "diff", "--fields", dir+states[0], dir+states[1])
	if got != want || !strings.Contains(got, "+/topics/last/partitions/0/leader") {
		w.T.Errorf("diff with %v:\n%s\nwith the directory:\n%s", flags, got, want)
	}
}

// noExtraObserver checks that reading from a controller has not added an observer.
func noExtraObserver(w *harness.World, controller string, brokers int) {
	w.T.Helper()
	var quorum struct{ Observers []struct{ Node int } }
	check.NoError(w.T, json.Unmarshal([]byte(harness.MustRun(w.T, "quorum", "status", "--json", "--bootstrap-controller", controller)), &quorum))
	if slices.ContainsFunc(quorum.Observers, func(o struct{ Node int }) bool { return o.Node < 1 || o.Node > brokers }) {
		w.T.Errorf("the observers are %v", quorum.Observers)
	}
}

func TestNetworkShowsWhatTheDirectoryHas(t *testing.T) {
	t.Parallel()
	c := harness.StartSplit(t, make([]harness.Kind, 1), make([]harness.Kind, 2), "metadata.log.max.record.bytes.between.snapshots=3000")
	w, controller, whole, short := newWorld(t, c), c.Controllers[0], c.Nodes[0], c.Nodes[1]
	for _, name := range []string{"orders", "a", "b", "c", "d"} {
		createTopic(w, name, 3, 2)
	}
	// A wiped broker starts from a snapshot, and lacks the log before it.
	short.Stop()
	w.Await("a snapshot of the controller", func() bool { return len(checkpoints(t, controller)) > 1 })
	short.Wipe()
	short.Restart()
	from := offsetOf(w, "-b", short.Address)
	createTopic(w, "last", 1, 2)
	for _, n := range c.Nodes {
		w.Await("the last topic", func() bool {
			_, _, ok := harness.Run(t, "metadata", "show", "-b", n.Address, "topics/last")
			return ok
		})
	}

	sameAsDirectory(w, whole.Data(), 1, "-b", whole.Address)
	sameAsDirectory(w, controller.Data(), 1, "--bootstrap-controller", controller.Controller)
	noExtraObserver(w, controller.Controller, 2)
	check.Contains(t, harness.MustRun(w.T, "metadata", "history", "--fields", "-b", short.Address, "topics/orders"), "after a snapshot", "state in the snapshot")
	check.Contains(t, harness.MustRun(w.T, "metadata", "history", "-b", short.Address, "topics/orders"), "are no longer in the log")
	check.Contains(t, harness.MustRun(w.T, "metadata", "history", "-b", short.Address, "topics/last"), "topic last created", "# CreateTopics by User:ANONYMOUS")
	check.Contains(t, harness.MustRun(w.T, "metadata", "diff", "-b", whole.Address, "@"+strconv.Itoa(from)), "topic last created")

	for args, want := range map[string]string{
		"show --at 1 -b " + short.Address:                  "holds nothing that early: its log begins at offset",
		"show -b " + controller.Controller:                 "is a controller listener",
		"show --bootstrap-controller " + whole.Address:     "is a broker listener",
		"explain -b " + whole.Address + " odrers":          "there is no topic odrers",
		"show -b " + whole.Address + " image/digest":       "there is no image/digest",
		"show --at 24h -b " + whole.Address + " brokers/1": "holds nothing that early",
	} {
		if _, stderr, ok := harness.Run(t, strings.Fields("metadata "+args)...); ok || !strings.Contains(stderr, want) {
			t.Errorf("%s: success %t, %s; want %q", args, ok, stderr, want)
		}
	}
}

func TestKafkaControllersServeTheLog(t *testing.T) {
	harness.Soak(t)
	n := harness.Configured(t, harness.Kafka, "metadata.log.max.record.bytes.between.snapshots=2000")
	n.Format()
	n.Restart()
	w := n.World()
	for _, name := range []string{"orders", "a", "b", "c", "d", "last"} {
		createTopic(w, name, 3, 1)
	}
	w.Await("a snapshot", func() bool { return len(checkpoints(t, n)) > 1 })
	sameAsDirectory(w, n.Data(), 12, "--bootstrap-controller", n.Controller)
	noExtraObserver(w, n.Controller, 1)
	_, stderr, ok := harness.Run(t, "metadata", "show", "-b", n.Address)
	if check.Contains(t, stderr, "Kafka broker or an older klamm", "--bootstrap-controller"); ok {
		t.Error("a Kafka broker shows a state")
	}
}

func TestTrimmedLogIsReadFromASnapshot(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, "metadata.log.max.record.bytes.between.snapshots=1000", "metadata.log.segment.ms=1", "metadata.max.retention.ms=1")
	w, topics := n.World(), 0
	createTopic(w, "orders", 1, 1)
	w.Await("the log to be trimmed", func() bool {
		topics++
		createTopic(w, "padding-"+strconv.Itoa(topics), 5, 1)
		return strings.Contains(harness.MustRun(w.T, "metadata", "history", "--fields", n.Data(), "topics/orders"), "state in the snapshot")
	})
	check.Contains(t, harness.MustRun(w.T, "metadata", "history", "--fields", "-b", n.Address, "topics/orders"), "state in the snapshot", "partitions/0/leader: 1")
	check.Contains(t, harness.MustRun(w.T, "metadata", "history", "--fields", "--bootstrap-controller", n.Controller, "topics/orders"), "partitions/0/leader: 1")
	_, stderr, _ := harness.Run(t, "metadata", "show", "--bootstrap-controller", n.Controller, "--at", "1")
	check.Contains(t, stderr, "holds nothing that early")
}

func TestHistoryOutlastsTheNewestSnapshots(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, "metadata.log.max.record.bytes.between.snapshots=1000", "metadata.log.segment.ms=1", "metadata.max.retention.bytes=30000")
	w, topics := n.World(), 0
	w.Await("the log to be trimmed", func() bool {
		for range 4 {
			topics++
			createTopic(w, "t"+strconv.Itoa(topics), 5, 1)
		}
		return strings.Contains(harness.MustRun(t, "metadata", "history", "--fields", n.Data(), "brokers/1"), "after a snapshot")
	})
	old := "t" + strconv.Itoa(topics*2/3)
	for _, source := range []string{n.Data(), "-b=" + n.Address, "--bootstrap-controller=" + n.Controller} {
		check.Contains(t, harness.MustRun(t, "metadata", "history", source, "topics/"+old), "topic "+old+" created")
	}
	check.Contains(t, harness.MustRun(t, "metadata", "dump", "--bootstrap-controller", n.Controller), old)
}

func TestKafkaAndTheReleaseOpenALogWithOldSnapshots(t *testing.T) {
	harness.Soak(t)
	n := harness.Start(t, "metadata.log.max.record.bytes.between.snapshots=1000", "metadata.log.segment.ms=1", "metadata.max.retention.bytes=15000")
	w, topics := n.World(), 0
	w.Await("a trimmed log with old snapshots", func() bool {
		topics++
		createTopic(w, "t"+strconv.Itoa(topics), 5, 1)
		history := harness.MustRun(t, "metadata", "history", "--fields", n.Data(), "brokers/1")
		return strings.Contains(history, "after a snapshot") && len(checkpoints(t, n)) > 5
	})
	n.Stop()
	kafka := harness.Configured(t, harness.Kafka)
	check.NoError(t, os.CopyFS(kafka.Data(), os.DirFS(n.Data())))
	n.Use(harness.Released(t))
	for _, other := range []*harness.Node{n, kafka} {
		other.Restart()
		for _, topic := range []int{1, topics} {
			name := "t" + strconv.Itoa(topic)
			other.World().Ends(name) // Kafka accepts connections before it leads its partitions.
			harness.MustRun(t, "topic", "describe", "-b", other.Address, name)
		}
		other.Stop()
	}
}
