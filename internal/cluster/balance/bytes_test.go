package balance

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

func TestLargePartitionsAreSpread(t *testing.T) {
	brokers, before := brokersIn("aa"), roundRobin("t", 8, 1, 2)
	for i := 0; i < len(before); i += 2 {
		before[i].Bytes = 1 << 30
	}
	for _, h := range newCluster(brokers, Rebalance(brokers, before)).targets {
		if h.replicas != 4 || h.bytes != 2<<30 {
			t.Errorf("broker %d has %d replicas with %d bytes", h.ID, h.replicas, h.bytes)
		}
	}
}

func TestBrokerThatIsShortOfSpaceIsRelieved(t *testing.T) {
	brokers, before := brokersIn("aa"), roundRobin("t", 8, 1, 2)
	for i := range before {
		before[i].Bytes = 100
	}
	brokers[0].Space = &Space{Comfortable: -150, Usable: 1000}
	if h := newCluster(brokers, Rebalance(brokers, before)).hosts[1]; h.bytes != 200 {
		t.Errorf("the broker keeps %d bytes, want 200", h.bytes)
	}
}

func TestRebalanceByBytesKeepsRacksAndRoom(t *testing.T) {
	for seed := range uint64(500) {
		brokers, before, racks := randomCluster(seed)
		r := rand.New(rand.NewPCG(seed, 1))
		for i := range before {
			before[i].Bytes = r.Int64N(1 << (20 + r.IntN(12)))
		}
		after := Rebalance(brokers, before)
		checkReplicaSets(t, seed, before, after)
		if slices.ContainsFunc(after, func(p Partition) bool { return racksOf(brokers, p) != min(racks, len(p.Replicas)) }) {
			t.Fatalf("seed %d: a partition is in too few racks", seed)
		}
		if !reflect.DeepEqual(Rebalance(brokers, after), after) {
			t.Fatalf("seed %d: a second rebalance changes the result", seed)
		}
		last := &brokers[len(brokers)-1]
		last.Space = &Space{Comfortable: 1 << 26, Usable: 1 << 40}
		var incoming int64
		for i, p := range Rebalance(brokers, before) {
			incoming += p.Bytes * oneIf(slices.Contains(p.Replicas, last.ID) && !slices.Contains(before[i].Replicas, last.ID))
		}
		if incoming > last.Space.Comfortable {
			t.Fatalf("seed %d: broker %d gets %d bytes", seed, last.ID, incoming)
		}
	}
}

func TestResizeKeepsInSyncReplicasAndRacks(t *testing.T) {
	for _, c := range []struct{ before, outOfSync, want []int32 }{
		{[]int32{1}, nil, []int32{1, 3}},
		{[]int32{1, 2, 3}, nil, []int32{1, 3}},
		{[]int32{1, 2, 3}, []int32{1}, []int32{2, 3}},
	} {
		after, err := Resize(brokersIn("aab"), []Partition{{Topic: "t", Replicas: c.before, OutOfSync: c.outOfSync}}, "t", 2)
		if err != nil || !slices.Equal(after[0].Replicas, c.want) {
			t.Errorf("%+v became %v, %v", c, after, err)
		}
	}
}

func TestPlansCountTheirOwnCopiesForEachDirectory(t *testing.T) {
	const gib = 1 << 30
	brokers := brokersIn("aaa")
	brokers[2].Space = SpaceOf([]Disk{
		{Path: "/a", TotalBytes: 100 * gib, FreeBytes: 100 * gib},
		{Path: "/b", TotalBytes: 100 * gib, FreeBytes: 100 * gib},
	}, ShortShare)
	before := roundRobin("t", 12, 1, 2)
	for i := range before {
		before[i].Bytes = 55 * gib
	}
	rebalanced := Rebalance(brokers, before)
	brokers[0].Leaving = true
	drained, err := Drain(brokers, before)
	if err != nil {
		t.Fatal(err)
	}
	for name, after := range map[string][]Partition{"Rebalance": rebalanced, "Drain": drained} {
		if got := newCluster(brokers, after).hosts[3].replicas; got != 2 {
			t.Errorf("%s gives broker 3 %d replicas, want one for each directory", name, got)
		}
	}
}
