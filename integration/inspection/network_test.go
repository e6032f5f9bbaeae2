//go:build integration

package inspection

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
)

// offsetOf returns the offset of the newest state that a directory or cluster has.
func (w *world) offsetOf(source ...string) int {
	w.T.Helper()
	offset, err := strconv.Atoi(strings.TrimSpace(w.klamm(slices.Concat([]string{"metadata", "show"}, source, []string{"image/offset"})...)))
	if err != nil {
		w.T.Fatal(err)
	}
	return offset
}

// sameAsDirectory checks that the commands print the same with flags as with a directory.
func (w *world) sameAsDirectory(dir string, from int, flags ...string) {
	w.T.Helper()
	end := w.offsetOf(flags...)
	w.Await("the directory to have the same records", func() bool { return w.offsetOf(dir) >= end })
	at := strconv.Itoa(end)
	for _, command := range []string{"show topics", "show --json brokers", "history topics/orders", "history --json brokers/1", "explain orders", "explain --json orders/0"} {
		words := strings.Fields("metadata " + command)
		verb, object := append(words[:len(words)-1:len(words)-1], "--at", at), words[len(words)-1:]
		got, want := w.klamm(slices.Concat(verb, flags, object)...), w.klamm(slices.Concat(verb, []string{dir}, object)...)
		if got != want {
			w.T.Errorf("%s with %v:\n%s\nwith the directory:\n%s", command, flags, got, want)
		}
	}
	states := []string{"@" + strconv.Itoa(from), "@" + at}
	got, want := w.klamm(slices.Concat([]string{"metadata", "diff"}, flags, states)...), w.klamm("metadata", "diff", dir+states[0], dir+states[1])
	if got != want || !strings.Contains(got, "+/topics/last/partitions/0/leader") {
		w.T.Errorf("diff with %v:\n%s\nwith the directory:\n%s", flags, got, want)
	}
}

// noExtraObserver checks that reading from a controller has not added an observer.
func (w *world) noExtraObserver(controller string, brokers int) {
	w.T.Helper()
	var quorum struct{ Observers []struct{ Node int } }
	if err := json.Unmarshal([]byte(w.klamm("quorum", "status", "--json", "--bootstrap-controller", controller)), &quorum); err != nil {
		w.T.Fatal(err)
	}
	if slices.ContainsFunc(quorum.Observers, func(o struct{ Node int }) bool { return o.Node < 1 || o.Node > brokers }) {
		w.T.Errorf("the observers are %v", quorum.Observers)
	}
}

func TestNetworkShowsWhatTheDirectoryHas(t *testing.T) {
	t.Parallel()
	c := harness.StartSplit(t, make([]harness.Kind, 1), make([]harness.Kind, 2), "metadata.log.max.record.bytes.between.snapshots=3000")
	w, controller, whole, short := newWorld(t, c), c.Controllers[0], c.Nodes[0], c.Nodes[1]
	for _, name := range []string{"orders", "a", "b", "c", "d"} {
		w.create(name, 3, 2)
	}
	// A wiped broker starts from a snapshot, and lacks the log before it.
	short.Stop()
	w.Await("a snapshot of the controller", func() bool { return len(checkpoints(t, controller)) > 1 })
	short.Wipe()
	short.Restart()
	from := w.offsetOf("-b", short.Address)
	w.create("last", 1, 2)
	for _, n := range c.Nodes {
		w.Await("the last topic", func() bool {
			_, _, ok := harness.Run(t, "metadata", "show", "-b", n.Address, "topics/last")
			return ok
		})
	}

	w.sameAsDirectory(whole.Data(), 1, "-b", whole.Address)
	w.sameAsDirectory(controller.Data(), 1, "--bootstrap-controller", controller.Controller)
	w.noExtraObserver(controller.Controller, 2)
	says(t, w.klamm("metadata", "history", "-b", short.Address, "topics/orders"), "after a snapshot", "state in the snapshot")
	says(t, w.klamm("metadata", "history", "-b", short.Address, "topics/last"), "TOPIC_RECORD  CreateTopics by User:ANONYMOUS")
	says(t, w.klamm("metadata", "diff", "-b", whole.Address, "@"+strconv.Itoa(from)), "+/topics/last/topicId")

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
	w := &world{n.World()}
	for _, name := range []string{"orders", "a", "b", "c", "d", "last"} {
		w.create(name, 3, 1)
	}
	w.Await("a snapshot", func() bool { return len(checkpoints(t, n)) > 1 })
	w.sameAsDirectory(n.Data(), 12, "--bootstrap-controller", n.Controller)
	w.noExtraObserver(n.Controller, 1)
	_, stderr, ok := harness.Run(t, "metadata", "show", "-b", n.Address)
	if says(t, stderr, "Kafka broker or an older klamm", "--bootstrap-controller"); ok {
		t.Error("a Kafka broker shows a state")
	}
}

func TestTrimmedLogIsReadFromASnapshot(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, "metadata.log.max.record.bytes.between.snapshots=1000", "metadata.log.segment.ms=1", "metadata.max.retention.ms=1")
	w, topics := &world{n.World()}, 0
	w.create("orders", 1, 1)
	w.Await("the log to be trimmed", func() bool {
		topics++
		w.create("padding-"+strconv.Itoa(topics), 5, 1)
		return strings.Contains(w.klamm("metadata", "history", n.Data(), "topics/orders"), "state in the snapshot")
	})
	says(t, w.klamm("metadata", "history", "-b", n.Address, "topics/orders"), "state in the snapshot", "partitions/0/leader: 1")
	says(t, w.klamm("metadata", "history", "--bootstrap-controller", n.Controller, "topics/orders"), "partitions/0/leader: 1")
	_, stderr, _ := harness.Run(t, "metadata", "show", "--bootstrap-controller", n.Controller, "--at", "1")
	says(t, stderr, "it offers only its newest snapshot")
}
