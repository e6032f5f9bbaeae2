//go:build integration

package nemesis

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/klamm/klamm/integration/harness"
)

const compactedTopic = "compacted"

var compactionSettings = []string{"log.cleaner.backoff.ms=50"}

var _ = register(scenario{
	number: 29, name: "late-compacted-replica", settings: compactionSettings,
	does: "brokers are killed or wiped and stay down beyond delete.retention.ms while keys are overwritten and deleted",
	run: func(w *world) {
		for _, difference := range outliveTombstones(w, true) {
			w.T.Error(difference)
		}
	},
})

var _ = register(scenario{
	number: 107, name: "control-late-compacted-replica", settings: compactionSettings, mutation: "removal-ignores-replicas",
	does: "scenario 29 with a klamm whose replicas remove tombstones by their own clocks",
	run: func(w *world) {
		differences := outliveTombstones(w, false)
		w.T.Log(differences)
		if len(differences) < 2 || !strings.HasPrefix(differences[len(differences)-1], "replicas verify") {
			w.T.Error("deleted keys must have come back, and the checker or klamm partition verify did not find it")
		}
	},
})

// outliveTombstones keeps one broker after another down while tombstones expire. It returns
// how the surviving state of the replicas differs from what was acknowledged.
func outliveTombstones(w *world, wipes bool) []string {
	keys := w.startKeys()
	for keys.write(); w.next(time.Second); {
		victim := w.replicas[w.rand.IntN(len(w.replicas))]
		keys.write()
		w.kill(victim)
		for range 5 {
			keys.write()
			w.rest(600 * time.Millisecond)
		}
		if wipes && w.rand.IntN(4) == 0 {
			w.wipe(victim)
		}
		w.start(victim)
		w.awaitWhole()
		w.AwaitISR(compactedTopic, w.replicas...)
	}
	return keys.differences()
}

// keyLoad writes, overwrites and deletes the keys of a compacted topic.
type keyLoad struct {
	w       *world
	want    map[string]bool // the surviving pairs
	version int
}

func (w *world) startKeys() *keyLoad {
	w.CreateOn(compactedTopic, w.replicas)
	w.SetTopicConfigs(compactedTopic, append([]string{"min.insync.replicas=2"}, harness.EagerCompaction...)...)
	return &keyLoad{w: w, want: map[string]bool{}}
}

func (l *keyLoad) write() {
	var pairs []string
	for _, pair := range slices.Sorted(maps.Keys(l.want)) {
		key, _, _ := strings.Cut(pair, "=")
		if fate := l.w.rand.IntN(10); fate < 2 {
			delete(l.want, pair)
			pairs = append(pairs, []string{key, fmt.Sprint(key, "=", l.version)}[fate])
		}
	}
	for range 20 {
		l.version++
		pairs = append(pairs, fmt.Sprint("key", l.version, "=new"))
	}
	l.w.Put(compactedTopic, pairs...)
	for _, pair := range slices.DeleteFunc(pairs, isTombstone) {
		l.want[pair] = true
	}
}

// differences waits until each replica is compacted, and compares it with what was acknowledged.
func (l *keyLoad) differences() (differences []string) {
	w, want := l.w, l.want
	want["last=1"] = true
	end := w.Put(compactedTopic, "last=1")
	for _, id := range w.replicas {
		var got []string
		w.Await(fmt.Sprintf("broker %d to compact everything and remove its tombstones", id), func() bool {
			compacted := w.Node(id).FirstDirtyOffset(compactedTopic) >= end
			got = w.Pairs(id, compactedTopic)
			return compacted && got != nil && !slices.ContainsFunc(got, isTombstone)
		})
		if slices.Sort(got); !slices.Equal(got, slices.Sorted(maps.Keys(want))) {
			differences = append(differences, fmt.Sprintf("broker %d has %d keys, which are not the %d acknowledged ones", id, len(got), len(want)))
		}
	}
	if out, _, ok := harness.Run(w.T, "replicas", "verify", compactedTopic, "--bootstrap-server", w.Node(1).Address); !ok {
		differences = append(differences, "replicas verify: "+out)
	}
	return differences
}

func isTombstone(pair string) bool { return !strings.Contains(pair, "=") }
