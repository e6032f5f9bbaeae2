package tombstone

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

func TestRemovalWaitsForEveryReplica(t *testing.T) {
	r := &removal{Replica: Replica{
		TopicID: topicID, Log: &fakeLog{compacted: 5},
		Assignment: &metadata.Partition{Replicas: []protocol.NodeID{1, 2, 3}, ISR: []protocol.NodeID{1, 2}, PartitionEpoch: 4},
	}}
	at := func(offset int64) *Report { return &Report{topicID, 4, offset} }
	type reports = map[protocol.NodeID]*Report
	for i, poll := range []struct {
		reports   reports
		holds     string
		target    int64
		confirmed int
	}{
		{reports{1: at(5), 2: at(5)}, "3 unavailable", 0, 0},
		{reports{1: at(5), 2: nil, 3: nil}, "3 out_of_sync", 0, 0},
		{reports{1: at(5), 2: {topicID, 5, 5}, 3: {protocol.UUID{99}, 4, 5}}, "2 unavailable, 3 unavailable", 0, 0},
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

func TestEarlyRemovalNeedsReportsInEveryPoll(t *testing.T) {
	report, ids := &Report{TopicID: topicID, Offset: 5}, []protocol.NodeID{1, 2}
	for name, test := range map[string]struct {
		polls       []*Report
		onlyMarkers bool
		permitted   int64
		early       bool
	}{
		"klamm":                      {[]*Report{report, report}, true, 5, true},
		"Kafka":                      {[]*Report{nil, nil}, true, 0, false},
		"upgraded between the polls": {[]*Report{nil, report}, true, 0, false},
		"Kafka, after the horizon":   {[]*Report{nil, nil}, false, 5, false},
	} {
		log := &fakeLog{compacted: 5, onlyMarkers: test.onlyMarkers}
		replica := Replica{TopicID: topicID, Log: log, Assignment: &metadata.Partition{Replicas: ids, ISR: ids}}
		r := pendingRemovals(slices.Values([]Replica{replica}), nil)[log]
		for _, other := range test.polls {
			r.reports = map[protocol.NodeID]*Report{1: report, 2: other}
			r.evaluate(time.Now())
		}
		r.permit()
		if log.permitted != test.permitted || log.early != test.early {
			t.Errorf("%s: permitted up to %d, early: %t", name, log.permitted, log.early)
		}
	}
}
