package txnstate

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/broker/coordinator"
)

// shards are the machines of one broker, which makes room as package txn does.
type shards []*world

func newShards() shards {
	a, b := newWorld(100_000), newWorld(0)
	b.cfg.Memory = a.cfg.Memory
	b.load()
	return shards{a, b}
}

// use initializes an ID a minute after the last one, and takes it to a state. It reports whether
// all requests succeeded.
func (s shards) use(shard int, id string, state State) bool {
	var idle []Idle
	for _, w := range s {
		w.now = w.now.Add(time.Minute)
		idle = append(idle, w.m.Handle(w.now, coordinator.NoToken, ListIdle{}).Replies[0].Answer.([]Idle)...)
	}
	w := s[shard]
	if w.cfg.Memory.Crowded() {
		plan := PlanEviction(w.now, idle, w.cfg.Memory)
		for _, w := range s {
			w.submit(plan)
		}
	}
	script := []string{"init ID", "add ID P t-0", "commit ID P", "written ID"}[:map[State]int{Empty: 1, Ongoing: 2, PrepareCommit: 3, CompleteCommit: 4}[state]]
	names := strings.NewReplacer("ID", id, "P", fmt.Sprint(w.nextID, "/0"))
	for _, line := range script {
		w.run(names.Replace(line))
	}
	return w.m.transactions[id] != nil && w.m.transactions[id].state == state
}

func (s shards) has(id string) bool {
	return slices.ContainsFunc(s, func(w *world) bool { return w.m.transactions[id] != nil })
}

func TestIdleIDsGiveWayOldestFirst(t *testing.T) {
	s := newShards()
	s.use(0, "ongoing", Ongoing)
	s.use(0, "decided", PrepareCommit)
	const ids = 2000
	for i := range ids {
		// The first shard is not asked for a new ID again, and must still give way.
		if !s.use(min(i/300, 1), fmt.Sprint("id", i), CompleteCommit) {
			t.Fatalf("ID %d was refused", i)
		}
	}
	for _, w := range s {
		w.load()
	}
	for id, want := range map[string]bool{"ongoing": true, "decided": true, "id0": false, "id299": false, fmt.Sprint("id", ids-400): false, fmt.Sprint("id", ids-300): true} {
		if s.has(id) != want {
			t.Errorf("%s is kept: %t", id, !want)
		}
	}
	if usage := s[0].cfg.Memory.Usage(); usage.Reached {
		t.Errorf("health reports %+v", usage)
	}
}

func TestFloodOfOneSortOfIDSparesTheOther(t *testing.T) {
	for flood, other := range map[State]State{Empty: CompleteCommit, CompleteCommit: Empty} {
		s := newShards()
		s.use(0, "other", other)
		for i := range 1600 {
			if !s.use(1, fmt.Sprint("id", i), flood) {
				t.Fatalf("ID %d was refused", i)
			}
			if i == 1000 && !s.has("other") {
				t.Errorf("a flood of %v IDs has displaced a recent %v one", flood, other)
			}
		}
		if s.has("other") {
			t.Errorf("a %v ID is still protected after a day", other)
		}
	}
}

func TestOpenTransactionsAreNeverEvicted(t *testing.T) {
	s, open := newShards(), 0
	s.use(0, "living", CompleteCommit)
	for s.use(1, fmt.Sprint("id", open), Ongoing) {
		open++
	}
	if usage := s[0].cfg.Memory.Usage(); len(s[1].m.transactions) != open || !usage.Reached {
		t.Errorf("%d of %d open transactions are left, and health reports %+v", len(s[1].m.transactions), open, usage)
	}
	for i := range open {
		large := AppendPartitions(nil, "t", make([]int32, 2*fewPartitions))
		for p := range large {
			large[p].Partition = int32(p)
		}
		s[1].submit(Add{TransactionalID: fmt.Sprint("id", i), Producer: Producer{ID: 100 + int64(i)}, Partitions: large})
	}
	if s[0].run("add living 100/0 t-0 t-1 t-2 t-3 t-4 t-5 t-6 t-7 t-8 t-9"); s[0].m.transactions["living"].state != Ongoing {
		t.Error("large transactions have left no room for a small one")
	}
}
