package balance

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// topicsOn places topics of the same shape on brokers 1 to n.
func topicsOn(topics, partitions, replicas, n int) (all []Partition) {
	for i := range topics {
		all = append(all, roundRobin(fmt.Sprint("t", i), partitions, replicas, n)...)
	}
	return all
}

// checkLeaders requires that brokers 1 to n differ by at most one leader, in each topic and in total.
func checkLeaders(t *testing.T, partitions []Partition, n int) {
	t.Helper()
	leaders := make(map[string][]int)
	for _, p := range partitions {
		for _, name := range []string{p.Topic, "all topics"} {
			if leaders[name] == nil {
				leaders[name] = make([]int, n)
			}
			leaders[name][p.Replicas[0]-1]++
		}
	}
	for name, counts := range leaders {
		if slices.Max(counts) > slices.Min(counts)+1 {
			t.Errorf("the brokers lead %v partitions of %s", counts, name)
		}
	}
}

func TestRebalanceSpreadsEachTopicsLeaders(t *testing.T) {
	for _, racks := range []string{"aaaa", "aaaaa", "aaaaaa", "abcabc", "abca", "aaaaaaaaa"} {
		for _, partitions := range []int{1, 3, 6, 24} {
			t.Run(fmt.Sprint(racks, partitions), func(t *testing.T) {
				before := slices.Concat(roundRobin("__consumer_offsets", 50, 3, 3), topicsOn(4, partitions, 3, 3))
				checkLeaders(t, Rebalance(brokersIn(racks), before), len(racks))
			})
		}
	}
}

func TestLeadersPassThroughOtherBrokers(t *testing.T) {
	for _, topics := range []string{"aaaa", "abcd"} {
		var before []Partition
		for i, replicas := range [][]int32{{1, 2}, {1, 4}, {2, 3}, {4, 3}} {
			before = append(before, Partition{Topic: topics[i : i+1], Replicas: replicas})
		}
		checkLeaders(t, Rebalance(brokersIn("aaaa"), before), 4)
	}
}

func TestDrainSpreadsOnlyTheLeadersThatLeave(t *testing.T) {
	brokers, before := brokersIn("aaaa"), topicsOn(4, 24, 3, 4)
	brokers[3].Leaving = true
	after, err := Drain(brokers, before)
	if err != nil {
		t.Fatal(err)
	}
	checkLeaders(t, after, 3)
	for i, p := range before {
		if p.Replicas[0] != 4 && p.Replicas[0] != after[i].Replicas[0] {
			t.Errorf("%v became %v", p, after[i])
		}
	}
}

func TestLowerFactorSpreadsTheLeadersThatItRemoves(t *testing.T) {
	brokers := brokersIn("aaa")
	brokers[2].Accepts = false
	after, err := Resize(brokers, roundRobin("t", 12, 3, 3), "t", 2)
	if err != nil {
		t.Fatal(err)
	}
	checkLeaders(t, after, 2)
}

func TestHigherFactorSpreadsTheTopic(t *testing.T) {
	brokers := brokersIn("aaaa")
	after, err := Resize(brokers, slices.Concat(roundRobin("other", 30, 3, 3), roundRobin("t", 24, 1, 4)), "t", 2)
	if got := newCluster(brokers, after).hosts[4].byTopic["t"]; err != nil || got > 13 {
		t.Errorf("the emptiest broker has %d of the topic's 48 replicas, and the error is %v", got, err)
	}
}

func TestSwapsDoNotGatherASmallTopic(t *testing.T) {
	brokers := brokersIn("aa")
	before := roundRobin("__consumer_offsets", 8, 1, 2)
	for range 8 {
		before = append(before,
			Partition{Topic: "large", Replicas: []int32{1}, Bytes: 1 << 30},
			Partition{Topic: "small", Replicas: []int32{2}, Bytes: 1 << 20})
	}
	checkLeaders(t, Rebalance(brokers, before), 2)
}

func BenchmarkRebalanceSmallTopics(b *testing.B) {
	brokers, partitions := brokersIn(strings.Repeat("abc", 10)), roundRobin("", 100_000, 3, 24)
	for i := range partitions {
		partitions[i].Topic = fmt.Sprint("t", i/10)
	}
	for b.Loop() {
		Rebalance(brokers, partitions)
	}
}
