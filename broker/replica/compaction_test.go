package replica

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/tombstone"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// newCompacted returns a node with a compacted partition whose log starts, and so counts
// as compacted, at offset 5.
func newCompacted(t *testing.T) *moving {
	w := newMoving(t)
	config := *w.p.Config()
	config.Log.Compaction.Enabled = true
	w.p.setConfig(&config)
	w.append(5)
	w.append(5)
	w.check(w.p.log.AdvanceLogStart(5))
	return w
}

func TestOnlyCompactedReplicasAreListedForRemovals(t *testing.T) {
	if listed := slices.Collect(newMoving(t).manager.compactedReplicas); len(listed) > 0 {
		t.Errorf("a topic without compaction is listed: %+v", listed)
	}
	w := newCompacted(t)
	listed := slices.Collect(w.manager.compactedReplicas)
	if len(listed) != 1 || listed[0].TopicPartition != movingTP || listed[0].Respond(tombstone.Report{TopicID: listed[0].TopicID}).Offset != 5 {
		t.Errorf("got %+v, want %s compacted up to offset 5", listed, movingTP)
	}
}

func TestMovingReplicaReportsNoCompaction(t *testing.T) {
	w := newCompacted(t)
	reported := func() int64 {
		var request, response kmsg.Tags
		tombstone.Report{TopicID: w.p.topicID}.AddTo(&request)
		w.p.ReportCompaction(&request, &response)
		report, _ := tombstone.ReportOf(&response)
		return report.Offset
	}
	before := reported()
	w.check(w.moveTo(w.store.Dirs()[1].Path()))
	if during := reported(); before != 5 || during != 0 {
		t.Errorf("reported offset %d before the move and %d during it, want 5 and 0", before, during)
	}
}

func TestAddedCompactedReplicaStartsOverOnlyIfItMayHaveLeftAndIsNotNeeded(t *testing.T) {
	add := func(c *record.PartitionChange) { c.AddingReplicas = brokerIDs{1} }
	elect := func(leader protocol.NodeID, isr ...protocol.NodeID) func(*record.PartitionChange) {
		return func(c *record.PartitionChange) { c.Leader, c.ISR = leader, isr }
	}
	for name, c := range map[string]struct {
		run     func(*hosted)
		wantLEO int64
	}{
		"one delta may hide a removal":     {func(h *hosted) { h.change(elect(2, 2), add) }, 0},
		"one change hides none":            {func(h *hosted) { h.change(func(c *record.PartitionChange) { elect(2, 2)(c); add(c) }) }, 2},
		"the leader epoch is unchanged":    {func(h *hosted) { h.change(add, add) }, 2},
		"it is not being added":            {func(h *hosted) { h.change(elect(2, 2), elect(2, 2)) }, 2},
		"the broker was down":              {func(h *hosted) { h.change(add); h.restart(h.image) }, 0},
		"it is in the ISR":                 {func(h *hosted) { h.change(elect(2, 1, 2), add) }, 2},
		"there is no leader":               {func(h *hosted) { h.change(elect(protocol.NoNode, 2), add) }, 2},
		"there is a leader again":          {func(h *hosted) { h.change(elect(protocol.NoNode, 2), add); h.elect(2, 2) }, 0},
		"the topic is no longer compacted": {func(h *hosted) { h.topic.Log.Compaction.Enabled = false; h.change(add); h.restart(h.image) }, 2},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHosted(t)
			h.reconfigure(func(c *TopicConfig) { c.Log.Compaction.Enabled = true })
			h.write(timed(1, 2))
			h.elect(2, 2)
			c.run(h)
			wantEqual(t, "the LEO", h.log().LEO(), c.wantLEO)
			h.wantLosses("")
		})
	}
}
