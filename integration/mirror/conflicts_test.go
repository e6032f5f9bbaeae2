//go:build integration

package mirror

import (
	"fmt"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/mirrortest"
)

// startConflict tries billing on the target up to an offset. The group then advances to 500 on the source.
func startConflict(t *testing.T, kind groupKind, trialEnd int64) (m *mirrortest.Mirror, source, target *harness.World) {
	t.Helper()
	m, source, target = start(t)
	kind.mirrorBilling(m)
	kind.consume(target, "billing", trialEnd)
	kind.consume(source, "billing", 500)
	m.AwaitExit(1, status, "billing", "conflict")
	return m, source, target
}

func TestConflictBlocksPromotionUntilTheSourceIsChosen(t *testing.T) {
	t.Parallel()
	forEachGroupKind(t, func(t *testing.T, kind groupKind) {
		m, source, target := startConflict(t, kind, 900)
		m.AwaitOutput(health, "billing", "conflict")
		m.Run(1, compare, "billing", "conflict")
		restartNode(target)
		m.AwaitExit(1, status, "billing", "conflict")
		m.Run(1, promote, "billing")
		mustRefuseWrites(target, "orders")

		const resolve = "mirror resolve old billing --keep source --yes"
		member := joinOrders(target, kind.Type, "billing")
		m.Run(1, resolve, "billing")
		kind.mustBeAt(target, "billing", 900)
		member.Leave()
		m.Run(0, resolve)
		kind.await(m, "billing", 500)
		m.AwaitExit(0, status)

		kind.set(source, "billing", 600)
		kind.await(m, "billing", 600)
		m.Promote()
		kind.mustBeAt(target, "billing", 600)
	})
}

func TestConflictThatIsResolvedForThisClusterReturnsWithTheNextCommit(t *testing.T) {
	t.Parallel()
	forEachGroupKind(t, func(t *testing.T, kind groupKind) {
		const resolve = "mirror resolve old billing --keep here --yes"
		m, source, target := startConflict(t, kind, 110)
		m.Run(0, resolve)
		m.AwaitExit(0, status)
		kind.set(source, "billing", 600)
		m.AwaitExit(1, status, "billing", "conflict")
		m.Run(0, resolve)
		m.Promote()
		kind.mustBeAt(target, "billing", 110)
	})
}

func TestPromoteFindsAConflictWithoutWaitingForTheStatus(t *testing.T) {
	t.Parallel()
	m, source, target := start(t)
	consumerGroup.mirrorBilling(m)
	target.Commit("billing", "orders", 1000)
	source.Commit("billing", "orders", 500)
	m.Run(1, promote, "billing")
	mustRefuseWrites(target, "orders")
}

func TestGroupThatHasOnlyMovedIsNoConflict(t *testing.T) {
	t.Parallel()
	forEachGroupKind(t, func(t *testing.T, kind groupKind) {
		m, _, target := start(t)
		kind.mirrorBilling(m)
		kind.consume(target, "billing", 900)
		restartNode(target)
		awaitRound(m)
		m.AwaitExit(0, status)
		m.Run(0, promote, "billing")
		kind.mustBeAt(target, "billing", 900)
	})
}

func TestFailoverContinuesAConflictAtTheLowerPosition(t *testing.T) {
	t.Parallel()
	for _, trialEnd := range []int64{110, 900} {
		t.Run(fmt.Sprint("trial until ", trialEnd), func(t *testing.T) {
			t.Parallel()
			forEachGroupKind(t, func(t *testing.T, kind groupKind) {
				m, source, target := startConflict(t, kind, trialEnd)
				awaitRound(m)
				source.Nodes[0].Kill()
				m.Run(0, failover, "billing", "conflict")
				kind.mustBeAt(target, "billing", min(trialEnd, 500))
			})
		})
	}
}

func TestTrialIsTakenBackWhereTheSourceHasNoPosition(t *testing.T) {
	t.Parallel()
	m, source, target := start(t)
	createWithRecords(source, "refunds", 20)
	consumerGroup.mirrorBilling(m, "refunds")
	target.Commit("billing", "refunds", 20)
	m.Run(0, compare, "billing")
	m.Run(0, "mirror resolve old billing --keep source --yes")
	m.AwaitOffset("billing", "refunds", 0)
}

func TestPromoteDeletesThePositionsThatTheSourceHasDeleted(t *testing.T) {
	t.Parallel()
	forEachGroupKind(t, func(t *testing.T, kind groupKind) {
		m, source, target := start(t)
		kind.mirrorBilling(m)
		harness.MustRun(t, "group", "delete", "billing", "--yes", "-b", source.Nodes[0].Address)
		awaitRound(m)
		kind.mustBeAt(target, "billing", 100)
		m.Run(0, promote, "billing")
		kind.mustBeAt(target, "billing", -1)
	})
}
