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

func TestVoterComparesItsLogOnceWithEachLeaderThatItMustCatchUpWith(t *testing.T) {
	logs := newLogStore(newFakeDB(), time.Second, newFailure())
	if err := logs.StoreLogs([]*raft.Log{{Index: 1, Term: 2, Type: raft.LogCommand}, {Index: 2, Term: 2, Type: raft.LogCommand}}); err != nil {
		t.Fatal(err)
	}
	g, voter := &divergenceGuard{logs: logs}, new(raft.Raft)
	for _, step := range []struct {
		name            string
		term, entryTerm uint64
		asksToRepeat    bool
	}{
		{"the first leader continues the log", 2, 2, true},
		{"it continues again", 2, 2, false},
		{"a new leader sends its own first entry", 3, 3, false},
		{"the next leader sends an earlier entry", 4, 2, true},
		{"it sends that entry again", 4, 2, false},
	} {
		req := &raft.AppendEntriesRequest{
			Term: step.term, PrevLogEntry: 2, PrevLogTerm: 2, Entries: []*raft.Log{{Index: 3, Term: step.entryTerm}},
		}
		if err := g.check(voter, req); err != nil {
			t.Fatal(err)
		}
		if asks := g.askToRepeat(voter, req) != nil; asks != step.asksToRepeat {
			t.Errorf("%s: the voter asks for a repetition: %t, want %t", step.name, asks, step.asksToRepeat)
		}
	}
}
