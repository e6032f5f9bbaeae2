package balancer

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/klamm/klamm/internal/cluster/balance"
)

// These are shares of the average load.
const (
	// unevenShare is how far a broker's replicas or bytes may be from the average.
	unevenShare = 0.2
	// worthwhileShare is how much closer a plan must bring such a broker.
	worthwhileShare = 0.1
)

// measure is a kind of load.
type measure string

const (
	byReplicas measure = "replicas"
	byBytes    measure = "bytes"
)

// loads holds each broker's load in both measures.
type loads map[measure]map[int32]int64

func loadsOf(placed []balance.Partition) loads {
	replicas, bytes := make(map[int32]int64), make(map[int32]int64)
	for _, part := range placed {
		for _, id := range part.Replicas {
			replicas[id]++
			bytes[id] += part.Bytes
		}
	}
	return loads{byReplicas: replicas, byBytes: bytes}
}

func averageOf(brokers []balance.Broker, load map[int32]int64) float64 {
	var total int64
	for _, b := range brokers {
		total += load[b.ID]
	}
	return float64(total) / float64(max(1, len(brokers)))
}

func lacksRoom(b balance.Broker) bool { return b.Space != nil && b.Space.Usable == 0 }

// imbalance is a broker whose load is too far from the average.
type imbalance struct {
	broker  int32
	measure measure
	load    int64
	average float64
}

func (m imbalance) distance(load int64) float64 { return math.Abs(float64(load)-m.average) / m.average }

func (m imbalance) isReducedBy(after loads) bool {
	return m.distance(m.load)-m.distance(after[m.measure][m.broker]) > worthwhileShare
}

func (m imbalance) String() string {
	return fmt.Sprintf("broker %d has %.0f%% of the average %s", m.broker, 100*float64(m.load)/m.average, m.measure)
}

// imbalances returns those of replicas before those of bytes, each with the largest first.
func imbalances(brokers []balance.Broker, placed []balance.Partition) (all []imbalance) {
	now := loadsOf(placed)
	for _, by := range []measure{byReplicas, byBytes} {
		compared := ableToReachAverage(brokers, now[by])
		average, first := averageOf(compared, now[by]), len(all)
		for _, b := range compared {
			m := imbalance{broker: b.ID, measure: by, load: now[by][b.ID], average: average}
			if average > 0 && m.distance(m.load) > unevenShare {
				all = append(all, m)
			}
		}
		slices.SortStableFunc(all[first:], func(a, b imbalance) int { return cmp.Compare(b.distance(b.load), a.distance(a.load)) })
	}
	return all
}

// ableToReachAverage returns the brokers whose loads a plan can make equal. A broker without room can
// give replicas away but take none, so it counts only if it has at least the average.
func ableToReachAverage(brokers []balance.Broker, load map[int32]int64) []balance.Broker {
	able := slices.DeleteFunc(slices.Clone(brokers), func(b balance.Broker) bool { return !b.Accepts })
	// Each removal raises the average, which can leave another broker below it.
	for {
		count, average := len(able), averageOf(able, load)
		able = slices.DeleteFunc(able, func(b balance.Broker) bool { return lacksRoom(b) && float64(load[b.ID]) < average })
		if len(able) == count {
			return able
		}
	}
}
