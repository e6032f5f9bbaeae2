package balance

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// brokersIn returns brokers 1, 2, ... with one rack per letter.
func brokersIn(racks string) (brokers []Broker) {
	for i, rack := range racks {
		brokers = append(brokers, Broker{ID: int32(i + 1), Rack: string(rack), Accepts: true})
	}
	return brokers
}

// roundRobin places a topic on brokers 1 to n.
func roundRobin(topic string, count, replicas, n int) (partitions []Partition) {
	for i := range count {
		p := Partition{Topic: topic, Index: int32(i)}
		for j := range replicas {
			p.Replicas = append(p.Replicas, int32((i+j)%n+1))
		}
		partitions = append(partitions, p)
	}
	return partitions
}

func copies(before, after []Partition) (n int) {
	for i, p := range after {
		for _, id := range p.Replicas {
			if !slices.Contains(before[i].Replicas, id) {
				n++
			}
		}
	}
	return n
}

func racksOf(brokers []Broker, p Partition) int {
	racks := make(map[string]bool)
	for _, id := range p.Replicas {
		racks[brokers[id-1].Rack] = true
	}
	return len(racks)
}

func TestNewBrokerGetsItsShareOfEachTopic(t *testing.T) {
	brokers, before := brokersIn("aaaa"), slices.Concat(roundRobin("offsets", 48, 3, 3), roundRobin("orders", 12, 3, 3))
	after := Rebalance(brokers, before)
	if n := copies(before, after); n != 45 {
		t.Errorf("%d replicas are copied, want 45", n)
	}
	c := newCluster(brokers, after)
	for _, h := range c.targets {
		if h.replicas != 45 || h.leaders != 15 {
			t.Errorf("broker %d has %d replicas and %d leaders, want 45 and 15", h.ID, h.replicas, h.leaders)
		}
	}
	if got, want := c.hosts[4].byTopic, map[string]int{"offsets": 36, "orders": 9}; !maps.Equal(got, want) {
		t.Errorf("the new broker has %v, want %v", got, want)
	}
}

func TestNewBrokerRelievesOnlyItsRack(t *testing.T) {
	brokers := brokersIn("abca")
	var got []int
	for _, h := range newCluster(brokers, Rebalance(brokers, roundRobin("t", 12, 3, 3))).targets {
		got = append(got, h.replicas)
	}
	if want := []int{6, 12, 12, 6}; !slices.Equal(got, want) {
		t.Errorf("the brokers have %v replicas, want %v", got, want)
	}
}

func TestCordonedBrokerNeitherGainsNorLoses(t *testing.T) {
	brokers := brokersIn("aaaa")
	brokers[0].Accepts, brokers[3].Accepts = false, false
	c := newCluster(brokers, Rebalance(brokers, roundRobin("t", 8, 1, 2)))
	if got := []int{c.hosts[1].replicas, c.hosts[2].replicas, c.hosts[3].replicas, c.hosts[4].replicas}; !slices.Equal(got, []int{4, 2, 2, 0}) {
		t.Errorf("the brokers have %v replicas", got)
	}
}

func TestPartitionsOnCordonedBrokersDoNotChange(t *testing.T) {
	brokers, before := brokersIn("aaa"), slices.Repeat([]Partition{{Topic: "t", Replicas: []int32{2, 1}}}, 4)
	brokers[0].Accepts = false
	if after := Rebalance(brokers, before); !reflect.DeepEqual(after, before) {
		t.Errorf("the partitions became %v", after)
	}
}

func TestDrainNeedsEnoughBrokers(t *testing.T) {
	brokers := brokersIn("aaa")
	brokers[2].Leaving = true
	if _, err := Drain(brokers, roundRobin("t", 1, 3, 3)); err == nil || !strings.Contains(err.Error(), "t-0 has 3 replicas") {
		t.Errorf("got %v", err)
	}
}

func randomCluster(seed uint64) (brokers []Broker, partitions []Partition, racks int) {
	r := rand.New(rand.NewPCG(seed, 0))
	n := 4 + r.IntN(6)
	racks = 1 + r.IntN(4)
	var names []byte
	for i := range n {
		names = append(names, byte('a'+i%racks))
	}
	for topic := range 1 + r.IntN(5) {
		replicas := 1 + r.IntN(3)
		used := replicas + r.IntN(n-replicas+1)
		for i := range 1 + r.IntN(20) {
			p := Partition{Topic: fmt.Sprint("t", topic), Index: int32(i)}
			for _, j := range r.Perm(used)[:replicas] {
				p.Replicas = append(p.Replicas, int32(j+1))
			}
			partitions = append(partitions, p)
		}
	}
	return brokersIn(string(names)), partitions, racks
}

func checkReplicaSets(t *testing.T, seed uint64, before, after []Partition) {
	t.Helper()
	for i, p := range after {
		if len(slices.Compact(slices.Sorted(slices.Values(p.Replicas)))) != len(before[i].Replicas) {
			t.Fatalf("seed %d: %v became %v", seed, before[i], p)
		}
	}
}

func TestRebalanceSpreadsRacksAndLevelsBrokers(t *testing.T) {
	for seed := range uint64(500) {
		brokers, before, racks := randomCluster(seed)
		after := Rebalance(brokers, before)
		checkReplicaSets(t, seed, before, after)
		for _, p := range after {
			if got := racksOf(brokers, p); got != min(racks, len(p.Replicas)) {
				t.Fatalf("seed %d: %v is in %d of %d racks", seed, p, got, racks)
			}
		}
		hosts := newCluster(brokers, after).targets
		for _, a := range hosts {
			for _, b := range hosts {
				if a.Rack == b.Rack && a.replicas > b.replicas+1 {
					t.Fatalf("seed %d: brokers %d and %d have %d and %d replicas", seed, a.ID, b.ID, a.replicas, b.replicas)
				}
			}
		}
		if again := Rebalance(brokers, after); !reflect.DeepEqual(again, after) {
			t.Fatalf("seed %d: a second rebalance changes the result", seed)
		}
		if least := leastCopies(brokers, before); racks == 1 && copies(before, after) != least {
			t.Fatalf("seed %d: %d replicas are copied, but %d would do", seed, copies(before, after), least)
		}
	}
}

// leastCopies is the lower bound for levelling brokers without racks.
func leastCopies(brokers []Broker, partitions []Partition) int {
	total, surplus, deficit := 0, 0, 0
	for _, p := range partitions {
		total += len(p.Replicas)
	}
	for _, h := range newCluster(brokers, partitions).targets {
		surplus += max(0, h.replicas-(total+len(brokers)-1)/len(brokers))
		deficit += max(0, total/len(brokers)-h.replicas)
	}
	return max(surplus, deficit)
}

func TestDrainMovesOnlyTheLeavingReplicas(t *testing.T) {
	for seed := range uint64(500) {
		brokers, before, racks := randomCluster(seed)
		brokers[0].Leaving = true
		after, err := Drain(brokers, before)
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		checkReplicaSets(t, seed, before, after)
		if left, had := newCluster(brokers, after).hosts[1].replicas, newCluster(brokers, before).hosts[1].replicas; left != 0 || copies(before, after) != had {
			t.Fatalf("seed %d: of %d replicas, %d are left and %d copied", seed, had, left, copies(before, after))
		}
		for i, p := range after {
			if len(brokers) > racks && racksOf(brokers, p) < racksOf(brokers, before[i]) { // rack a has another broker
				t.Fatalf("seed %d: %v became %v, in fewer racks", seed, before[i], p)
			}
		}
	}
}

func BenchmarkRebalance(b *testing.B) {
	brokers, partitions := brokersIn(strings.Repeat("abc", 10)), roundRobin("t", 100_000, 3, 24)
	for b.Loop() {
		Rebalance(brokers, partitions)
	}
}
