package raftlog

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// appliedUpTo is a state machine whose last entry has this data.
type appliedUpTo struct {
	StateMachine
	data string
}

func (a appliedUpTo) IsLastApplied(data []byte) bool { return string(data) == a.data }

func TestLeaderMayReplaceOnlyEntriesThatWereNotApplied(t *testing.T) {
	entry := func(index, term uint64, data string) *raft.Log {
		return &raft.Log{Index: index, Term: term, Type: raft.LogCommand, Data: []byte(data)}
	}
	membership := func(data string) *raft.Log {
		return &raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: []byte(data)}
	}
	logs := newLogStore(newFakeDB(), time.Second, newFailure())
	if err := logs.StoreLogs([]*raft.Log{membership("own addresses"), entry(2, 2, "a"), entry(3, 2, "applied"), entry(4, 2, "pending")}); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		entries  []*raft.Log
		diverges bool
	}{
		"continues the log":             {[]*raft.Log{entry(5, 3, "new")}, false},
		"repeats the log":               {[]*raft.Log{membership("other addresses"), entry(2, 2, "a"), entry(3, 2, "applied")}, false},
		"replaces a pending entry":      {[]*raft.Log{entry(3, 2, "applied"), entry(4, 3, "new")}, false},
		"replaces the applied entry":    {[]*raft.Log{entry(3, 3, "new")}, true},
		"replaces an earlier entry":     {[]*raft.Log{entry(2, 3, "new")}, true},
		"has other data in an own term": {[]*raft.Log{entry(4, 2, "other")}, true},
		"has a no-op in an own term":    {[]*raft.Log{{Index: 4, Term: 2, Type: raft.LogNoop}}, true},
	} {
		g := &divergenceGuard{logs: logs, sm: appliedUpTo{data: "applied"}}
		if _, got := g.divergence(c.entries, 4); got != c.diverges {
			t.Errorf("a leader that %s: diverges is %v, want %v", name, got, c.diverges)
		}
	}
}
