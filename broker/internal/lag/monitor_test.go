package lag

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

var topic = new(metadata.Topic)

func TestLimitsPreferRecentlyActiveGroups(t *testing.T) {
	one := []Position{{}}
	var got []string
	for _, p := range withinLimits([]progress{
		{group: "a", lastActiveMs: 1, topic: topic, positions: one},
		{group: "b", lastActiveMs: 2, topic: topic, positions: one},
		{group: "z", lastActiveMs: hasMembers, topic: topic, positions: one},
		{group: "y", lastActiveMs: hasMembers, topic: topic, positions: one},
		{group: "too many partitions", lastActiveMs: hasMembers, topic: topic, positions: make([]Position, maxPositions+1)},
		{group: strings.Repeat("a", maxGroupIDBytes+1), lastActiveMs: hasMembers, topic: topic, positions: one},
	}, 3) {
		got = append(got, p.group)
	}
	if want := []string{"y", "z", "b"}; !slices.Equal(got, want) {
		t.Errorf("selected %q, want %q", got, want)
	}
}

func TestInactiveGroupHasRecordsButNoAge(t *testing.T) {
	partitions := map[protocol.TopicPartition]*partition{{}: {searches: []search{{found: true}}, end: 10}}
	got := sum(progress{topic: topic, positions: []Position{{}}, inactive: true}, partitions)
	if want := (Lag{Records: 10, Age: Unknown, Inactive: true}); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}

func TestTopicLagIsUnknownIfAnyPartitionIs(t *testing.T) {
	at := func(timestampMs int64) *partition {
		return &partition{searches: []search{{timestampMs: timestampMs, found: true}}, end: 10, seen: time.UnixMilli(9000)}
	}
	partitions := map[protocol.TopicPartition]*partition{
		{Partition: 0}: at(1000), {Partition: 1}: at(5000), {Partition: 2}: at(-1), {Partition: 3}: {end: Unknown},
	}
	for _, c := range []struct {
		positions []Position
		want      Lag
	}{
		{[]Position{{Partition: 0}, {Partition: 1}}, Lag{Records: 20, Age: 8 * time.Second}},
		{[]Position{{Partition: 2}, {Partition: 1}}, Lag{Records: 20, Age: Unknown}},
		{[]Position{{Partition: 0}, {Partition: 3}}, Lag{Records: Unknown, Age: Unknown}},
		{[]Position{{Partition: 0}, {Partition: 4}}, Lag{Records: Unknown, Age: Unknown}},
		{nil, Lag{Records: Unknown, Age: Unknown}},
	} {
		if got := sum(progress{topic: topic, positions: c.positions, unknown: c.positions == nil}, partitions); got != c.want {
			t.Errorf("%+v: %+v, want %+v", c.positions, got, c.want)
		}
	}
}

func TestStaleReportIsWithheld(t *testing.T) {
	m := New(Config{Interval: time.Second, Image: metadata.Empty}, zerolog.Nop())
	if _, ok := m.Report(); ok {
		t.Error("there is a report before the first measurement")
	}
	m.latest.Store(&measurement{Report{Lags: []Lag{{Group: "moved"}}}, time.Now()})
	if report, ok := m.Report(); !ok || len(report.Lags) > 0 {
		t.Errorf("report %+v, %t; want one without the group of another coordinator", report, ok)
	}
	m.latest.Store(&measurement{began: time.Now().Add(-time.Minute)})
	if _, ok := m.Report(); ok {
		t.Error("a report is served after a minute")
	}
}
