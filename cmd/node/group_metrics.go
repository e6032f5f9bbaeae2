package node

import (
	"context"
	"time"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/coordinator/group"
	"github.com/klamm/klamm/telemetry"
)

// What GroupMetadataManager has in Kafka, and members, which it does not tell.
var (
	groupCount   = gaugeOf(groupsMetric, "Classic groups that this broker coordinates.")
	offsetCount  = gaugeOf("kafka_coordinator_group_groupmetadatamanager_numoffsets", "Committed offsets of the groups of all types.")
	groupMembers = gaugeOf("klamm_group_members", "Members of each non-empty group.")

	groupStates = map[string]*telemetry.Family{
		"Empty":               gaugeOf(groupsMetric+"empty", "Classic groups without members."),
		"PreparingRebalance":  gaugeOf(groupsMetric+"preparingrebalance", "Classic groups that are waiting for members to join."),
		"CompletingRebalance": gaugeOf(groupsMetric+"completingrebalance", "Classic groups that are waiting for an assignment."),
		"Stable":              gaugeOf(groupsMetric+"stable", "Classic groups whose members have their assignments."),
	}
)

const (
	groupsMetric      = "kafka_coordinator_group_groupmetadatamanager_numgroups"
	coordinatorMetric = "kafka_server_group_coordinator_metrics_"
)

// The attributes of Kafka's group-coordinator-metrics.
var (
	groupsByProtocol   = gaugeOf(coordinatorMetric+"group_count", "Groups that this broker coordinates, by protocol.")
	classicRebalances  = counterOf(coordinatorMetric+"group_completed_rebalance_count", "Completed rebalances of classic groups.")
	consumerRebalances = counterOf(coordinatorMetric+"consumer_group_rebalance_count", "New epochs of consumer groups.")
	shareRebalances    = counterOf(coordinatorMetric+"share_group_rebalance_count", "New epochs of share groups.")
	streamsRebalances  = counterOf(coordinatorMetric+"streams_group_rebalance_count", "New epochs of streams groups.")

	groupsByState = []struct {
		protocol string
		family   *telemetry.Family
		states   []string
	}{
		{
			group.Consumer, gaugeOf(coordinatorMetric+"consumer_group_count", "Consumer groups, by state."),
			[]string{"Empty", "Assigning", "Reconciling", "Stable"},
		},
		{
			group.Share, gaugeOf(coordinatorMetric+"share_group_count", "Share groups, by state."),
			[]string{"Empty", "Stable"},
		},
		{
			group.Streams, gaugeOf(coordinatorMetric+"streams_group_count", "Streams groups, by state."),
			[]string{"Empty", "NotReady", "Assigning", "Reconciling", "Stable"},
		},
	}
)

// groupsTimeout bounds how long a scrape waits for a coordinator that is busy.
const groupsTimeout = time.Second

// registerGroups names the numbers of the groups that are coordinated here.
func (g *gauges) registerGroups(m *telemetry.Metrics) {
	families := []*telemetry.Family{groupCount, offsetCount, groupMembers, groupsByProtocol, classicRebalances, consumerRebalances, shareRebalances, streamsRebalances}
	for _, byState := range groupsByState {
		families = append(families, byState.family)
	}
	for _, state := range []string{"Empty", "PreparingRebalance", "CompletingRebalance", "Stable"} {
		families = append(families, groupStates[state])
	}
	g.collect(m, func(h *brokerHalf, emit telemetry.Emit) {
		emitGroups(h.groups, emit)
		emit(classicRebalances, float64(h.rebalances.Classic.Load()))
		emit(consumerRebalances, float64(h.rebalances.Consumer.Load()))
		emit(shareRebalances, float64(h.rebalances.Share.Load()))
		emit(streamsRebalances, float64(h.rebalances.Streams.Load()))
	}, families...)
}

func emitGroups(groups *coordinator.Coordinator, emit telemetry.Emit) {
	ctx, cancel := context.WithTimeout(context.Background(), groupsTimeout)
	defer cancel()
	type kind struct{ protocol, state string }
	offsets, totals, counts := 0, make(map[string]int), make(map[kind]int)
	for _, call := range groups.SubmitAll(group.Count{}) {
		answer, err := call.Wait(ctx)
		c, ok := answer.(group.Census)
		if err != nil || !ok {
			continue // it is loading, or another's by now
		}
		offsets += c.Offsets
		for protocol, states := range c.Types {
			for state, n := range states {
				totals[protocol] += n
				counts[kind{protocol, state}] += n
			}
		}
		for name, n := range c.Members {
			emit(groupMembers, float64(n), "group", name)
		}
	}
	emit(offsetCount, float64(offsets))
	emit(groupCount, float64(totals[group.Classic]))
	emit(groupsByProtocol, float64(totals[group.Classic]), "protocol", group.Classic)
	for state, family := range groupStates {
		emit(family, float64(counts[kind{group.Classic, state}]))
	}
	for _, of := range groupsByState {
		emit(groupsByProtocol, float64(totals[of.protocol]), "protocol", of.protocol)
		for _, state := range of.states {
			emit(of.family, float64(counts[kind{of.protocol, state}]), "state", state)
		}
	}
}
