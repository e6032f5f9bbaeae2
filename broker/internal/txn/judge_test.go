package txn

import (
	"fmt"
	"testing"
	"time"

	"github.com/klamm/klamm/broker/internal/txn/txnstate"
	"github.com/klamm/klamm/protocol"
)

func TestOnlyCertainOutcomesEndAnOpenTransaction(t *testing.T) {
	const epoch = 5
	state := func(s txnstate.State, epoch int16, startMs int64, ownEpoch bool) *txnstate.Description {
		return &txnstate.Description{Producer: txnstate.Producer{ID: 7, Epoch: epoch}, State: s, StartMs: startMs, TimeoutMs: 1000, OwnEpoch: ownEpoch}
	}
	type states = []*txnstate.Description
	ongoing := state(txnstate.Ongoing, epoch, 10, false)
	for name, tt := range map[string]struct {
		inherited bool
		states    states // of successive checks
		want      string
	}{
		"ongoing, even without this partition": {false, states{ongoing, ongoing}, "wait"},
		"being committed":                      {false, states{ongoing, state(txnstate.PrepareCommit, epoch+1, 10, true)}, "wait"},
		"outlasts a transaction":               {false, states{ongoing, state(txnstate.Ongoing, epoch, 20, false)}, "abort in 5"},
		"written after the commit":             {false, states{state(txnstate.CompleteCommit, epoch, 10, false)}, "abort in 5"},
		"never added to the committed one":     {false, states{state(txnstate.CompleteCommit, epoch+1, 10, true)}, "abort in 5"},
		"unknown once":                         {false, states{nil}, "wait"},
		"unknown twice":                        {false, states{nil, nil}, "report"},
		"known again":                          {false, states{nil, nil, ongoing}, "wait"},
		"inherited and ongoing":                {true, states{ongoing}, "wait"},
		"inherited, epoch without transaction": {true, states{state(txnstate.Empty, epoch, -1, false)}, "abort in 5"},
		"inherited, producer restarted":        {true, states{state(txnstate.Empty, epoch+1, -1, false)}, "report"},
		"inherited, shared epoch committed":    {true, states{state(txnstate.CompleteCommit, epoch, 10, false)}, "report"},
		"inherited, shared epoch timed out":    {true, states{state(txnstate.CompleteAbort, epoch+1, 10, false)}, "report"},
		"lost commit marker":                   {true, states{state(txnstate.CompleteCommit, epoch+1, 10, true)}, "commit in 6"},
		"lost abort marker":                    {true, states{state(txnstate.CompleteAbort, epoch+1, 10, true)}, "abort in 6"},
		"lost marker, later transaction":       {true, states{state(txnstate.CompleteCommit, epoch+2, 10, true)}, "report"},
	} {
		s := suspect{partition: protocol.TopicPartition{Topic: "t"}}
		s.ProducerID, s.ProducerEpoch, s.Inherited = 7, epoch, tt.inherited
		var got string
		for _, state := range tt.states {
			switch marker, certain := s.judge(state, time.UnixMilli(100)); {
			case certain && marker.Commit:
				got = fmt.Sprint("commit in ", marker.Producer.Epoch)
			case certain:
				got = fmt.Sprint("abort in ", marker.Producer.Epoch)
			case s.hanging != "":
				got = "report"
			default:
				got = "wait"
			}
		}
		if got != tt.want {
			t.Errorf("%s: %s, want %s", name, got, tt.want)
		}
	}
}
