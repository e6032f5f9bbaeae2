package console

import (
	"fmt"
	"slices"
	"testing"
	"time"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/protocol"
)

func expectTrend(t *testing.T, all *trends, kind trendKind, name string, want ...float64) {
	t.Helper()
	var got []float64
	for _, s := range all.look(kind, name) {
		got = append(got, s.value)
	}
	if !slices.Equal(got, want) {
		t.Errorf("trend %d of %q is %v, want %v", kind, name, got, want)
	}
}

// readerOf returns a group with offsets in partitions of a topic, which end at 1,000.
func readerOf(topic, id string, offsets ...int64) *admin.Group {
	d := &admin.Group{GroupSummary: admin.GroupSummary{ID: id}}
	for _, offset := range offsets {
		d.Partitions = append(d.Partitions, admin.GroupPartition{Topic: topic, Offset: offset, Lag: 1000 - offset})
		d.Lag += 1000 - offset
	}
	return d
}

func TestTrendsAreBounded(t *testing.T) {
	const limit = 4
	s := lagSampler{trends: newTrends(limit)}
	groups := []*admin.Group{readerOf("t", "a", 999), readerOf("t", "b", 998), readerOf("t", "c", 997)}
	groups[0].Members, groups[1].Members = make([]admin.GroupMember, 1), make([]admin.GroupMember, 1)
	s.add(time.Unix(0, 0), groups, true)
	expectTrend(t, s.trends, groupLag, "a", 1)
	expectTrend(t, s.trends, groupLag, "c") // it replaces b, which no page has shown
	s.add(time.Unix(1, 0), groups, true)
	expectTrend(t, s.trends, groupLag, "c", 3)
	expectTrend(t, s.trends, groupLag, "a", 1, 1)
	expectTrend(t, s.trends, clusterLag, "", 6, 6)
	if len(s.trends.followed) != limit {
		t.Errorf("%d figures are followed", len(s.trends.followed))
	}
	for i := range int64(maxSamples + 5) {
		s.add(time.UnixMilli(i), groups[:1], true)
	}
	if samples := s.trends.look(groupLag, "a"); len(s.trends.followed) != limit-1 || len(samples) != maxSamples || samples[0] != (sample{5, 1}) {
		t.Errorf("%d figures, and %d samples from %v on", len(s.trends.followed), len(samples), samples[0])
	}
}

func TestActiveGroupsComeBeforeAbandonedOnes(t *testing.T) {
	s, v := lagSampler{trends: newTrends(10)}, New(Config{}).anyone
	sample := func(at time.Duration, members int, committed int64) g.Node {
		groups := []*admin.Group{readerOf("t", "member", 999), readerOf("t", "committer", committed)}
		groups[0].Members = make([]admin.GroupMember, members)
		for range overviewRows {
			groups = append(groups, readerOf("t", fmt.Sprint("abandoned", len(groups)), 0))
		}
		return v.lagCard(new(s.add(time.Unix(0, 0).Add(at), groups, true)))
	}
	expectWords(t, sample(0, 1, 900), "5 of 7 groups", "member", "!committer")
	expectWords(t, sample(time.Minute, 0, 901), "member", "committer")
	expectWords(t, sample(time.Minute+activeFor, 0, 901), "!member", "!committer")
}

func TestConsumptionLeavesOutRewindsAndFirstCommits(t *testing.T) {
	s := lagSampler{trends: newTrends(10)}
	s.trends.look(groupRate, "a")
	for i, offsets := range [][]int64{{100}, {200}, {200, 700}, {250, 850}, {0, 0}, {0, 1}} {
		s.add(time.Unix(int64(10*i), 0), []*admin.Group{readerOf("t", "a", offsets...)}, true)
	}
	expectTrend(t, s.trends, groupRate, "a", 10, unknown, 20, unknown, 0.1)
}

func TestTopicLagIsThatOfItsSlowestGroup(t *testing.T) {
	s := lagSampler{trends: newTrends(10)}
	s.trends.look(topicLag, "t")
	s.trends.look(topicLag, "other")
	s.trends.look(topicLag, "unread")
	groups := []*admin.Group{readerOf("t", "a", 990, 980), readerOf("t", "b", 975), readerOf("other", "c", 0)}
	s.add(time.Unix(0, 0), groups, true)
	groups[0].Problems = []string{"a partition is offline"}
	s.add(time.Unix(1, 0), groups, true)
	s.add(time.Unix(2, 0), groups[1:], false)
	expectTrend(t, s.trends, topicLag, "t", 30, unknown, unknown)
	expectTrend(t, s.trends, topicLag, "other", 1000, 1000, unknown)
	expectTrend(t, s.trends, topicLag, "unread")
	expectTrend(t, s.trends, clusterLag, "", 1055, unknown, unknown)
}

func TestTopicsAreChartedAndSortedByRate(t *testing.T) {
	r, all := &rates{}, newTrends(10)
	all.look(topicRate, "c")
	for i := range int64(3) {
		r = r.next(time.Unix(i, 0), []admin.PartitionEnd{
			{TopicPartition: protocol.TopicPartition{Topic: "b"}},
			{TopicPartition: protocol.TopicPartition{Topic: "c"}, HighWatermark: 5 * i * i},
		}, nil)
		r.addTo(all)
	}
	r.next(time.Unix(3, 0), nil, nil).addTo(all)
	expectTrend(t, all, topicRate, "c", 5, 15, unknown)

	var topics []admin.TopicSize
	for _, name := range []string{"a", "b", "c"} {
		topics = append(topics, admin.TopicSize{TopicSummary: admin.TopicSummary{Name: name, Partitions: 1}})
	}
	if err := byRate.sort(topics, r); err != nil || topics[0].Name != "c" || topics[2].Name != "a" {
		t.Errorf("got %v, %v; want the busiest first and the unknown last", topics, err)
	}
}
