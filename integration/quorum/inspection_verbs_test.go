//go:build integration

package quorum

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

// Every command that reads metadata works on the directory of a running and of a stopped node, on
// the metadata log's directory, on a segment and on a snapshot. If the log starts after a snapshot,
// the commands say so.
func TestVerbs(t *testing.T) {
	t.Parallel()
	c := harness.StartSplit(t, make([]harness.Kind, 1), make([]harness.Kind, 2), "auto.create.topics.enable=false",
		"offsets.topic.replication.factor=2", "metadata.log.max.record.bytes.between.snapshots=3000",
		"metadata.max.idle.interval.ms=0") // in a slow run, NoOps would replace the snapshot at which the short log starts
	w := newWorld(t, c)
	createTopic(w, "orders", 3, 2)
	after := time.Now()
	moment := after.UTC().Format(time.RFC3339Nano)
	w.Await("the next millisecond", func() bool { return time.Now().UnixMilli() > after.UnixMilli() })
	for _, name := range []string{"a", "b", "c", "d"} {
		createTopic(w, name, 3, 2)
	}
	whole, short := c.Nodes[0], c.Nodes[1]
	short.Stop()
	w.Await("a snapshot of the controller", func() bool { return len(checkpoints(t, c.Controllers[0])) > 1 })
	short.Wipe()
	short.Restart()
	w.AwaitISR("orders", 1, 2)
	createTopic(w, "last", 1, 2)
	w.Await("the last topic everywhere", func() bool {
		_, _, one := harness.Run(t, "metadata", "show", whole.Data(), "topics/last")
		_, _, two := harness.Run(t, "metadata", "show", short.Data(), "topics/last")
		return one && two
	})

	// The log is complete.
	for _, path := range paths(t, whole) {
		checkVerbs(w, path)
		if filepath.Ext(path) == ".checkpoint" {
			continue
		}
		check.Contains(t, harness.MustRun(w.T, "metadata", "history", "--fields", path, "topic", "orders"), "the whole log", "TOPIC_RECORD  CreateTopics by User:ANONYMOUS")
		check.Contains(t, harness.MustRun(w.T, "metadata", "explain", path, "orders/0"), "in sync: ", ", since offset ")
	}
	then := harness.MustRun(w.T, "metadata", "show", "--fields", "--at", moment, whole.Data(), "topics")
	if check.Contains(t, then, "orders\n"); strings.Contains(then, "a\n") {
		t.Errorf("before its creation there is the topic a:\n%s", then)
	}

	// The log starts after a snapshot.
	base := startOffset(w, short)
	if base == 0 {
		t.Fatal("the wiped broker has the log from its beginning")
	}
	for _, path := range paths(t, short) {
		if filepath.Ext(path) == ".log" {
			// Without the snapshot, a segment does not determine a state.
			_, text, ok := harness.Run(t, "metadata", "show", path)
			if ok {
				t.Errorf("%s shows a state", path)
			}
			check.Contains(t, text, "the records from 0 on are missing: name a directory that has them or a checkpoint")
			check.Contains(t, harness.MustRun(w.T, "metadata", "dump", path), "Log starting offset: "+strconv.FormatInt(base, 10))
			continue
		}
		checkVerbs(w, path)
		history := harness.MustRun(w.T, "metadata", "history", "--fields", path, "topic", "orders")
		check.Contains(t, history, "state in the snapshot")
		if filepath.Ext(path) != ".checkpoint" {
			check.Contains(t, history, "offsets "+strconv.FormatInt(base, 10)+" to ", "after a snapshot: earlier records were deleted")
		} else {
			check.Contains(t, history, "a snapshot: no log is available for its history")
		}
		check.Contains(t, harness.MustRun(w.T, "metadata", "explain", path, "a/0"), "since before offset ", "where the log begins")
	}
	for _, early := range []string{"5", moment} {
		_, text, ok := harness.Run(t, "metadata", "show", "--at", early, short.Data())
		if ok {
			t.Errorf("at %s, before the log begins, there is a state", early)
		}
		check.Contains(t, text, "holds nothing that early")
	}

	// The same on stopped nodes.
	clustertest.Kill(w.All()...)
	for _, n := range []*harness.Node{whole, short} {
		for _, path := range paths(t, n) {
			if n == short && filepath.Ext(path) == ".log" {
				continue
			}
			checkVerbs(w, path)
		}
		check.Contains(t, harness.MustRun(w.T, "quorum", "status", n.Data()), "its node is stopped", "voters of a static quorum: 101", "newest snapshot: offsets below ")
	}
	check.Contains(t, harness.MustRun(w.T, "quorum", "status", c.Controllers[0].Data()), "voted for 101", "Raft's store: term ")
}

// checkVerbs runs every verb on a path that holds the topic a.
func checkVerbs(w *harness.World, path string) {
	w.T.Helper()
	check.Contains(w.T, harness.MustRun(w.T, "metadata", "dump", path), "baseOffset: ")
	for line := range strings.Lines(harness.MustRun(w.T, "metadata", "dump", "--json", path)) {
		if !json.Valid([]byte(line)) {
			w.T.Errorf("%s: dump --json prints %q", path, line)
		}
	}
	check.Contains(w.T, harness.MustRun(w.T, "metadata", "show", "--fields", path), "topics\n", "  a\n", "brokers\n")
	var tree struct {
		Image  struct{ Offset int64 }
		Topics map[string]any
	}
	if err := json.Unmarshal([]byte(harness.MustRun(w.T, "metadata", "show", "--json", path)), &tree); err != nil || tree.Topics["a"] == nil {
		w.T.Errorf("%s: %v, %v", path, err, tree)
	}
	at := strconv.FormatInt(tree.Image.Offset, 10)
	check.Contains(w.T, harness.MustRun(w.T, "metadata", "show", "--fields", "--at", at, path, "topics/a/partitions/0"), "replicas: [")
	check.Contains(w.T, harness.MustRun(w.T, "metadata", "show", "--at", time.Now().Add(time.Hour).UTC().Format(time.RFC3339), "--json", path, "topics/a/topicId"), `"`)
	check.Contains(w.T, harness.MustRun(w.T, "metadata", "digest", "--at", at, path), "offset "+at+" epoch ", " digest ")
	if diff := harness.MustRun(w.T, "metadata", "diff", path+"@"+at, path+"@"+at); strings.Count(diff, "\n") != 2 {
		w.T.Errorf("%s differs from itself:\n%s", path, diff)
	}
	check.Contains(w.T, harness.MustRun(w.T, "metadata", "explain", path, "a/0"), "a-0 is ", "leader: ")
	check.Contains(w.T, harness.MustRun(w.T, "metadata", "history", path, "partition", "a/0"), "partition a-0, ")
	for line := range strings.Lines(harness.MustRun(w.T, "metadata", "history", "--json", path, "broker", "1")) {
		if !json.Valid([]byte(line)) {
			w.T.Errorf("%s: history --json prints %q", path, line)
		}
	}
	check.Contains(w.T, harness.MustRun(w.T, "quorum", "status", path), "log: offsets ")
	if out := harness.MustRun(w.T, "quorum", "status", "--json", path); !json.Valid([]byte(out)) {
		w.T.Errorf("%s: quorum status --json prints %s", path, out)
	}
}

// paths returns every way to name a node's metadata: its log directory, the metadata log's
// directory, the first segment and the newest snapshot.
func paths(t *testing.T, n *harness.Node) []string {
	t.Helper()
	log := filepath.Join(n.Data(), "__cluster_metadata-0")
	segments, err := filepath.Glob(filepath.Join(log, "*.log"))
	if err != nil || len(segments) == 0 {
		t.Fatalf("segments of %s: %v, %v", log, segments, err)
	}
	return []string{n.Data(), log, segments[0], slices.Max(checkpoints(t, n))}
}

func checkpoints(t *testing.T, n *harness.Node) []string {
	t.Helper()
	return check.Glob(t, n.Data("__cluster_metadata-0", "*.checkpoint"))
}

// startOffset is the offset at which a node's metadata log begins.
func startOffset(w *harness.World, n *harness.Node) int64 {
	w.T.Helper()
	return clustertest.Decode[struct{ StartOffset int64 }](w.T, "quorum", "status", "--json", n.Data()).StartOffset
}
