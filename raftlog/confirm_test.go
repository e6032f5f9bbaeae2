package raftlog_test

import (
	"errors"
	"testing"

	"github.com/klamm/klamm/protocol"
)

func TestOnlyALeaderWithAMajorityIsConfirmed(t *testing.T) {
	t.Parallel()
	c := newCluster(t, nil)
	for i := range 3 {
		c.start(i)
	}
	lead := c.propose("a", 0, 1, 2)
	_, current := c.leader(lead)
	engine := c.nodes[lead].engine.Load()
	c.crash((lead + 1) % 3)
	before := engine.Status().LastIndex
	if err := engine.ConfirmLeadership(t.Context(), current.Epoch); err != nil || engine.Status().LastIndex != before {
		t.Errorf("got %v, and the last index has gone from %d to %d", err, before, engine.Status().LastIndex)
	}
	if err := engine.ConfirmLeadership(t.Context(), current.Epoch-1); !errors.Is(err, protocol.ErrNotController) {
		t.Errorf("an earlier epoch gets %v", err)
	}
	c.crash((lead + 2) % 3)
	if err := engine.ConfirmLeadership(t.Context(), current.Epoch); !errors.Is(err, protocol.ErrNotController) {
		t.Errorf("without a majority: %v", err)
	}
}
