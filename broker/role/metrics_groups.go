package role

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/klamm/klamm/broker/coordinator/group"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/telemetry"
)

// The metrics of Kafka's GroupMetadataManager, and the member count, which Kafka lacks.
var (
	groupCount   = host.Gauge(groupsMetric, "Classic groups that this broker coordinates.")
	offsetCount  = host.Gauge("kafka_coordinator_group_groupmetadatamanager_numoffsets", "Committed offsets of the groups of all types.")
	groupMembers = host.Gauge("klamm_group_members", "Members of each non-empty group.")

	groupStates = map[string]*telemetry.Family{
		"Empty":               host.Gauge(groupsMetric+"empty", "Classic groups without members."),
		"PreparingRebalance":  host.Gauge(groupsMetric+"preparingrebalance", "Classic groups that are waiting for members to join."),
		"CompletingRebalance": host.Gauge(groupsMetric+"completingrebalance", "Classic groups that are waiting for an assignment."),
		"Stable":              host.Gauge(groupsMetric+"stable", "Classic groups whose members have their assignments."),
	}
)

const (
	groupsMetric      = "kafka_coordinator_group_groupmetadatamanager_numgroups"
	coordinatorMetric = "kafka_server_group_coordinator_metrics_"
)

// The attributes of Kafka's group-coordinator-metrics.
var (
	groupsByProtocol   = host.Gauge(coordinatorMetric+"group_count", "Groups that this broker coordinates, by protocol.")
	classicRebalances  = host.Counter(coordinatorMetric+"group_completed_rebalance_count", "Completed rebalances of classic groups.")
	consumerRebalances = host.Counter(coordinatorMetric+"consumer_group_rebalance_count", "New epochs of consumer groups.")
	shareRebalances    = host.Counter(coordinatorMetric+"share_group_rebalance_count", "New epochs of share groups.")
	streamsRebalances  = host.Counter(coordinatorMetric+"streams_group_rebalance_count", "New epochs of streams groups.")

	groupsByState = []struct {
		protocol string
		family   *telemetry.Family
		states   []string
	}{
		{
			group.Consumer, host.Gauge(coordinatorMetric+"consumer_group_count", "Consumer groups, by state."),
			[]string{"Empty", "Assigning", "Reconciling", "Stable"},
		},
		{
			group.Share, host.Gauge(coordinatorMetric+"share_group_count", "Share groups, by state."),
			[]string{"Empty", "Stable"},
		},
		{
			group.Streams, host.Gauge(coordinatorMetric+"streams_group_count", "Streams groups, by state."),
			[]string{"Empty", "NotReady", "Assigning", "Reconciling", "Stable"},
		},
	}
)

// groupsTimeout bounds how long a scrape waits for a coordinator that is busy.
const groupsTimeout = time.Second

func groupFamilies() []*telemetry.Family {
	families := []*telemetry.Family{groupCount, offsetCount, groupMembers, groupsByProtocol, classicRebalances, consumerRebalances, shareRebalances, streamsRebalances}
	for _, byState := range groupsByState {
		families = append(families, byState.family)
	}
	return slices.AppendSeq(families, maps.Values(groupStates))
}

func (s *services) emitGroups(emit telemetry.Emit) {
	emit(classicRebalances, float64(s.rebalances.Classic.Load()))
	emit(consumerRebalances, float64(s.rebalances.Consumer.Load()))
	emit(shareRebalances, float64(s.rebalances.Share.Load()))
	emit(streamsRebalances, float64(s.rebalances.Streams.Load()))

	ctx, cancel := context.WithTimeout(context.Background(), groupsTimeout)
	defer cancel()
	type kind struct{ protocol, state string }
	offsets, totals, counts := 0, make(map[string]int), make(map[kind]int)
	for _, call := range s.groups.SubmitAll(group.Count{}) {
		result, err := call.Wait(ctx)
		c, ok := result.(group.Census)
		if err != nil || !ok {
			continue // the shard is loading, or has moved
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
