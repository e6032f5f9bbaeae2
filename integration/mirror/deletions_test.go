//go:build integration

package mirror

import (
	"fmt"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/integration/internal/mirrortest"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
)

func TestDeletedTopicsAreKeptAndDoNotHideAMissingOne(t *testing.T) {
	t.Parallel()
	m, source, target := start(t, harness.WithMetrics)
	createWithRecords(source, "orders", 3)
	var deleted []string
	for i := range mirrorstate.MaxProblems + 5 {
		deleted = append(deleted, fmt.Sprintf("audit%02d", i))
		clustertest.CreateOnAll(source, deleted[i], 1, "retention.bytes=1")
		mirrortest.Write(source, deleted[i], 0, "a", "b", "c")
	}
	mirrorAll(m, append(deleted, "orders")...)
	for _, topic := range deleted {
		deleteTopic(source, topic)
	}
	m.AwaitExit(0, status, "The source has deleted 25 topic(s)")
	mustNotMention(t, m.Run(0, health), "mirror")
	m.Run(0, verify)
	check.Equal(t, "the lines of compare", strings.Count(m.Run(0, compare), "the source has deleted"), 1)
	m.Run(0, compare, "audit00 kept")
	metrics, _ := target.Nodes[0].Metrics()
	var lagging []string
	for series := range metrics {
		if strings.HasPrefix(series, "klamm_mirror_lag_seconds") {
			lagging = append(lagging, series)
		}
	}
	check.Equal(t, "the series of lag", strings.Join(lagging, " "), `klamm_mirror_lag_seconds{mirror="old",topic="orders"}`)

	nodelog.Expect(t, "POLICY_VIOLATION")
	m.Run(0, "config set brokers klamm.policy.max.partitions=4")
	clustertest.CreateOnAll(source, "payments", 8)
	const missing = "create the topic payments"
	m.AwaitOutput(health, missing)
	m.Run(1, status, missing)

	source.Nodes[0].Stop()
	restartNode(target)
	mustHave(target, "audit00", three)
	// A pass that the stop of the source has interrupted records another reason for the topic.
	report := m.Run(0, failover, "payments", "which the source has deleted: audit00", "may lack the last records: audit00")
	mustNotMention(t, report, "more problem(s)")
	check.Equal(t, "the warnings of retention", strings.Count(report, "retention is about to delete"), 1)
}

func TestPromotionLeavesOutKeptTopics(t *testing.T) {
	t.Parallel()
	m, source, target := start(t)
	clustertest.CreateOnAll(source, "audit", 1)
	mirrortest.Write(source, "audit", 0, "a", "b", "c")
	createWithRecords(source, "orders", 3)
	mirrorAll(m, "audit", "orders")
	deleteTopic(source, "audit")
	m.AwaitExit(0, status, "The source has deleted 1 topic(s)")

	// An interrupted promotion leaves a topic paused.
	pause := mirrorstate.TopicChange{ID: m.Topic("audit").ID, State: mirrorstate.Paused}
	err := mirrorstate.Change{Mirror: mirrortest.Name, TopicChanges: []mirrorstate.TopicChange{pause}}.Send(t.Context(), target.NewClient().Request)
	if err != nil {
		t.Fatal(err)
	}
	m.AwaitOutput(status, "paused")
	m.Run(1, strings.Replace(promote, "--all", "audit", 1), "may lack the last records", "klamm mirror failover")
	report := m.Run(0, promote, "promoted topic orders", "klamm mirror failover: audit")
	mustNotMention(t, report, "promoted topic audit")
	mirrortest.Write(target, "orders", 0, "promoted")
	m.Run(0, status, "audit kept")
	m.Run(1, "mirror delete old --yes", "keep them with klamm mirror failover, or delete them")

	m.Run(0, failover, "promoted topic audit")
	mustHave(target, "audit", three)
}

func TestDeletedGroupsOfEveryKindAreKeptAndListedOnce(t *testing.T) {
	t.Parallel()
	m, source, target := start(t, grouptest.Settings()...)
	createWithRecords(source, "orders", 10)
	grouptest.JoinClassic(source, "classic", "orders").Leave()
	for _, kind := range grouptest.Types {
		grouptest.Join(source, kind, string(kind), "member", "orders").Leave()
	}
	groups := map[string]groupKind{"classic": consumerGroup, "consumer": consumerGroup, "share": shareGroup, "streams": consumerGroup}
	for group, kind := range groups {
		kind.set(source, group, 5)
	}
	mirrorAll(m, "orders")
	for group, kind := range groups {
		kind.await(m, group, 5)
		grouptest.Delete(source, group)
	}
	awaitRound(m)
	m.AwaitExit(0, status)
	mustNotMention(t, m.Run(0, health), "mirror")
	m.Run(0, compare, "a failover keeps them: classic, consumer, share, streams")
	m.Run(0, failover)
	for group, kind := range groups {
		kind.mustBeAt(target, group, 5)
	}
}
