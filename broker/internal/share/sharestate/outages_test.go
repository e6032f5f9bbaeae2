package sharestate

import (
	"reflect"
	"testing"
	"time"

	"github.com/klamm/klamm/internal/wire/logreport"
)

// electionAt100 has begun leader epoch 3.
var electionAt100 = []logreport.Election{{LeaderEpoch: 3, From: 100}}

func setOutages(m *Machine, o Outages, startsAtEnd bool) {
	o.StartsAtEnd = func() bool { return startsAtEnd }
	m.cfg.Outages = func(Key) Outages { return o }
}

func TestNewLeaderGetsNoStateOfLostOffsets(t *testing.T) {
	acknowledged := func(first, last int64) Batch { return Batch{first, last, Acknowledged, 1} }
	for _, c := range []struct{ before, want State }{
		{State{StartOffset: 200}, State{StartOffset: 100}},
		{
			State{StartOffset: 80, Complete: 42, Batches: []Batch{acknowledged(90, 120), acknowledged(130, 140)}},
			State{StartOffset: 80, Complete: 10, Batches: []Batch{acknowledged(90, 99)}},
		},
	} {
		m := newTestMachine()
		apply(t, m, Initialize, State{})
		apply(t, m, Write, c.before)
		setOutages(m, Outages{Elections: electionAt100}, true)
		c.want.LeaderEpoch = 4
		if got := apply(t, m, Read, State{LeaderEpoch: 4}); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%+v became %+v, want %+v", c.before, got, c.want)
		}
		apply(t, m, Write, State{LeaderEpoch: 4, StartOffset: 300})
		if got := apply(t, m, Read, State{LeaderEpoch: 5}); got.StartOffset != 300 {
			t.Errorf("the next leader starts at %d, want 300", got.StartOffset)
		}
		apply(t, m, Initialize, State{StateEpoch: 1, StartOffset: 250})
		if got := apply(t, m, Read, State{LeaderEpoch: 5}); got.StartOffset != 250 {
			t.Errorf("after a reset to 250 the leader starts at %d", got.StartOffset)
		}
	}
}

func TestLostInitializationSkipsNoLaterRecord(t *testing.T) {
	for startsAtEnd, want := range map[bool]int64{true: 100, false: Unset} {
		m := newTestMachine()
		setOutages(m, Outages{Elections: electionAt100, StateLost: true}, startsAtEnd)
		if got := apply(t, m, Read, State{LeaderEpoch: 3}); got.StartOffset != want {
			t.Errorf("starting at the end: %t: the start offset is %d, want %d", startsAtEnd, got.StartOffset, want)
		}
	}
}

func TestGroupThatHasLostItsEpochKeepsItsPositionAndCanResetIt(t *testing.T) {
	m := newTestMachine()
	apply(t, m, Initialize, State{StateEpoch: 5, StartOffset: 40})
	setOutages(m, Outages{GroupLost: true}, true)
	for _, epoch := range []int32{1, 9} {
		if got := apply(t, m, Initialize, State{StateEpoch: epoch, StartOffset: Unset}); got.StartOffset != 40 {
			t.Errorf("an initialization in epoch %d moves the start offset to %d", epoch, got.StartOffset)
		}
	}
	if got := apply(t, m, Initialize, State{StateEpoch: 2, StartOffset: 10}); got.StartOffset != 10 || got.StateEpoch != 6 {
		t.Errorf("a reset leaves %+v, want offset 10 in state epoch 6", got)
	}
}

func TestIdleGroupThatHasLostAResetCanRepeatIt(t *testing.T) {
	m := newTestMachine()
	m.cfg.UpdatesPerSnapshot = 2
	apply(t, m, Initialize, State{StateEpoch: 5})
	apply(t, m, Write, State{StateEpoch: 5, StartOffset: 40})
	for _, r := range m.snapshotAll(time.UnixMilli(2000)).Records {
		m.Replay(r)
	}
	setOutages(m, Outages{GroupLost: true}, true)
	if got := apply(t, m, Initialize, State{StateEpoch: 5}); got.StartOffset != 0 {
		t.Errorf("the start offset is %d after a reset to 0", got.StartOffset)
	}
}
