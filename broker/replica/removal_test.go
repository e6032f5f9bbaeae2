package replica

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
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

func TestRemovalWaitsForEveryReplica(t *testing.T) {
	w := newCompacted(t)
	r := &removal{
		partition: w.p, log: w.p.log.local(),
		assignment: &metadata.Partition{Replicas: []protocol.NodeID{1, 2, 3}, ISR: []protocol.NodeID{1, 2}, PartitionEpoch: 4},
	}
	at := func(offset int64) *compactionReport { return &compactionReport{w.p.topicID, 4, offset} }
	type reports = map[protocol.NodeID]*compactionReport
	for i, poll := range []struct {
		reports   reports
		holds     string
		target    int64
		confirmed int
	}{
		{reports{1: at(5), 2: at(5)}, "3 unavailable", 0, 0},
		{reports{1: at(5), 2: nil, 3: nil}, "3 out_of_sync", 0, 0},
		{reports{1: at(5), 2: {w.p.topicID, 5, 5}, 3: {protocol.UUID{99}, 4, 5}}, "2 unavailable, 3 unavailable", 0, 0},
		{reports{1: at(5), 2: at(9), 3: at(0)}, "1 not_compacted, 3 not_compacted", 9, 0},
		{reports{1: at(8), 2: at(0), 3: at(8)}, "2 not_compacted", 8, 0}, // 2 was truncated
		{reports{1: at(8), 2: at(20), 3: at(8)}, "", 8, 1},
		{reports{1: at(8), 2: at(20), 3: at(0)}, "3 not_compacted", 8, 0}, // 3 lost its disk
		{reports{1: at(8), 2: at(20), 3: at(8)}, "", 8, 1},
		{reports{1: at(8), 2: nil, 3: at(8)}, "", 8, 2},
	} {
		r.reports = poll.reports
		var holds []string
		for _, hold := range r.evaluate(time.Now()) {
			holds = append(holds, fmt.Sprintf("%d %s", hold.Replica, hold.Reason))
		}
		if got := strings.Join(holds, ", "); got != poll.holds || r.target != poll.target || r.confirmed != poll.confirmed {
			t.Errorf("poll %d: held by %q, target %d, confirmed %d times", i, got, r.target, r.confirmed)
		}
	}
}

func TestMovingReplicaReportsNoCompaction(t *testing.T) {
	w := newCompacted(t)
	reported := func() int64 {
		var request, response kmsg.Tags
		compactionReport{topicID: w.p.topicID}.addTo(&request)
		w.p.ReportCompaction(&request, &response)
		report, _ := compactionReportOf(&response)
		return report.offset
	}
	before := reported()
	w.check(w.moveTo(w.store.Dirs()[1].Path()))
	if during := reported(); before != 5 || during != 0 {
		t.Errorf("reported offset %d before the move and %d during it, want 5 and 0", before, during)
	}
}

func FuzzCompactionReport(f *testing.F) {
	f.Add(make([]byte, compactionTagBytes))
	f.Add([]byte{1})
	f.Fuzz(func(t *testing.T, field []byte) {
		var in, out kmsg.Tags
		wire.Compaction.Set(&in, field)
		if report, ok := compactionReportOf(&in); ok {
			if report.addTo(&out); !bytes.Equal(in.AppendEach(nil), out.AppendEach(nil)) {
				t.Errorf("%x is read as %+v", field, report)
			}
		}
	})
}
