package admin

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/wire/problem"
)

// These delays make a broker slow. A healthy broker stays far below them under full load.
const (
	slowDisk = 2 * time.Second
	slowCPU  = 500 * time.Millisecond
	// slowLink is the least time after which TCP repeats a lost packet.
	slowLink = 200 * time.Millisecond
	// wakeupsPerPing is how often a ping may wait for CPU time at each end of its link.
	wakeupsPerPing = 10
)

// checkDelays names the slow brokers, by the delays that the unfenced brokers have reported.
func (h *Health) checkDelays(probes map[int32]probe) {
	delays := make(map[int32]problem.Delays)
	for _, b := range h.Brokers {
		if report := probes[b.ID].report; report != nil && !b.Fenced {
			delays[b.ID] = report.Delays
		}
	}
	for _, p := range slowBrokers(delays) {
		// A broker's own report has the better description.
		if !slices.ContainsFunc(h.Details, func(own Problem) bool {
			return (own.Kind == problem.DiskHanging || own.Kind == problem.Evicted || own.Kind == problem.Overloaded) && *own.Node == *p.Node
		}) {
			h.add(p)
		}
	}
}

// slowBrokers returns one problem for each slow broker, and for each slow link that no broker explains.
func slowBrokers(delays map[int32]problem.Delays) (found []Problem) {
	links := slowLinks(delays)
	for _, id := range slices.Sorted(maps.Keys(delays)) {
		add := func(format string, args ...any) {
			found = append(found, problem.New(problem.BrokerSlow, "broker %d is slow: %s", id, fmt.Sprintf(format, args...)).OnNode(id))
		}
		own, peers := delays[id], slices.Sorted(maps.Keys(links[id]))
		if own.Disk >= slowDisk {
			add("writes to its disk take %v; check its disks", own.Disk)
		}
		if own.CPU >= slowCPU {
			add("it waits %v for CPU time; check its CPU limit, and what else runs on its host", own.CPU.Round(time.Millisecond))
		}
		switch {
		case len(peers) > 1:
			add("pings between it and brokers %v take up to %v; check its network", peers, slices.Max(slices.Collect(maps.Values(links[id]))))
		case len(peers) == 1 && len(links[peers[0]]) == 1 && delays[peers[0]].Peers[id] >= slowLink:
			// With both directions slow, either broker may be at fault, so both are named.
			add("the pings of broker %d to it take %v; check the link between the two", peers[0], links[id][peers[0]])
		}
	}
	return found
}

// slowLinks returns the delay of each slow link under both of its ends. It omits brokers without a report, which
// have another problem, and delays that a lack of CPU time explains.
func slowLinks(delays map[int32]problem.Delays) map[int32]map[int32]time.Duration {
	links := make(map[int32]map[int32]time.Duration)
	for id := range delays {
		links[id] = make(map[int32]time.Duration)
	}
	for id, own := range delays {
		for peer, delay := range own.Peers {
			if other, ok := delays[peer]; ok && delay >= max(slowLink, wakeupsPerPing*(own.CPU+other.CPU)) {
				delay = max(delay.Round(time.Millisecond), links[id][peer])
				links[id][peer], links[peer][id] = delay, delay
			}
		}
	}
	return links
}
