package replica

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/tombstone"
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
