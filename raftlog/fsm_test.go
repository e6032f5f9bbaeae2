package raftlog

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// sleepingMachine takes a time to apply entries.
type sleepingMachine struct {
	StateMachine
	duration time.Duration
}

func (m sleepingMachine) Apply(entries []Entry) ([]int64, error) {
	time.Sleep(m.duration)
	return make([]int64, len(entries)), nil
}

func TestHangingStateMachineHasTheDeadlinesOfAWrite(t *testing.T) {
	for _, tt := range []struct {
		duration       time.Duration
		resigns, fails bool
	}{
		{duration: 11 * time.Second},
		{duration: 13 * time.Second, resigns: true},
		{duration: 29 * time.Second, resigns: true, fails: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			logs := newLogStore(newFakeDB(), 20*time.Second, newFailure())
			logs.replaceable = func() bool { return true }
			f := newFSM(sleepingMachine{duration: tt.duration}, logs.fail, 0, logs.watchApply)
			f.offsets = new(offsetIndex)
			f.Apply(&raft.Log{Index: 1, Term: 1})
			time.Sleep(time.Minute)
			err := logs.fail.get()
			fails := err != nil && strings.Contains(err.Error(), "the disk hangs")
			if resigns := len(logs.stalled) > 0; resigns != tt.resigns || fails != tt.fails {
				t.Errorf("after %v, the leader resigns (%t), and the engine has the error %v", tt.duration, resigns, err)
			}
		})
	}
}
