package quorum

import (
	"errors"
	"slices"
	"testing"

	"github.com/klamm/klamm/admin/offline"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

// splitCluster returns two stopped nodes that were both formatted with --standalone. The second has
// refused to start while the first was active.
func splitCluster(t *testing.T) (first, second *testNode) {
	t.Parallel()
	first, second = newTestNode(t, 1), newTestNode(t, 2)
	bootstrapFrom(first, second)
	first.format(asStandalone)
	second.format(asStandalone)
	first.start()
	first.awaitCaughtUp()
	expectError(t, second.tryStart(), "bootstrap server "+first.port.String()+" belongs to another quorum", "--no-initial-controllers")
	check(t, first.stop())
	return first, second
}

func TestSplitIsRememberedUntilAnOperatorClearsIt(t *testing.T) {
	_, n := splitCluster(t)
	n.set("controller.quorum.request.timeout.ms=50") // how long it waits for the other node
	n.start()
	expectError(t, n.awaitFailure(), "an earlier start found", "delete "+sidefile.Split.Path(n.metadataDir()))

	check(t, sidefile.Split.Remove(vfs.OS(), n.metadataDir()))
	n.start()
	n.awaitCaughtUp()
}

func TestSplitEndsWhenTheOtherNodeIsFormattedToJoin(t *testing.T) {
	other, n := splitCluster(t)
	other.format(asJoining)
	other.start()
	n.start()
	n.awaitCaughtUp()
	other.awaitCaughtUp()
	if n.has(sidefile.Split) {
		t.Error("the split is still recorded")
	}
	check(t, n.controller().guard.check(t.Context())) // the other node now names this one as the leader
}

func TestSplitEndsWhenTheOtherNodeIsNoBootstrapServer(t *testing.T) {
	_, n := splitCluster(t)
	bootstrapFrom(n)
	n.start()
	n.awaitCaughtUp()
}

func TestRunningLoneVoterStopsWhenItFindsAnotherQuorum(t *testing.T) {
	t.Parallel()
	n, other := newTestNode(t, 1), newTestNode(t, 2)
	bootstrapFrom(n, other)
	bootstrapFrom(other) // it does not look back
	n.format(asStandalone)
	other.format(asStandalone)
	n.start()
	other.start()
	expectError(t, n.awaitFailure(), "another quorum of cluster "+testCluster+", led by node 2")
	if !n.has(sidefile.Split) {
		t.Error("the split is not recorded")
	}
}

func TestFirstVoterThatIsFormattedAgainFoundsNoSecondQuorum(t *testing.T) {
	t.Parallel()
	first, second, third := newTestNode(t, 1), newTestNode(t, 2), newTestNode(t, 3)
	bootstrapFrom(first, second, third)
	asOnlyVoter := offline.FormatOptions{ClusterID: testCluster, InitialControllers: asVoters(first) + ":" + protocol.NewUUID().String()}
	first.format(asOnlyVoter)
	first.start()
	for i, n := range []*testNode{second, third} {
		n.set("controller.quorum.auto.join.enable=true")
		n.format(asJoining)
		n.start()
		first.await("a new voter", func() bool { return len(first.controller().voters.all()) == i+2 && first.controller().engine.Settled() })
	}
	check(t, first.stop())
	second.await("a new leader", func() bool {
		return slices.ContainsFunc([]*testNode{second, third}, func(n *testNode) bool {
			_, _, err := n.controller().controller.Quorum()
			return err == nil
		})
	})
	first.format(asOnlyVoter)
	expectError(t, first.tryStart(), "belongs to another quorum", "--no-initial-controllers")

	check(t, errors.Join(second.stop(), third.stop()))
	second.start() // It lists the first node, but has no leader.
	first.set("controller.quorum.request.timeout.ms=200")
	bootstrapFrom(first, second)
	check(t, sidefile.Split.Replace(vfs.OS(), first.metadataDir(), []byte(second.port.String())))
	first.start()
	expectError(t, first.awaitFailure(), "an earlier start found")
}

func TestBootstrapServerOfAnotherClusterIsNoSplit(t *testing.T) {
	t.Parallel()
	n, foreign := newTestNode(t, 1), newTestNode(t, 2)
	bootstrapFrom(n, foreign)
	n.format(asStandalone)
	foreign.format(offline.FormatOptions{ClusterID: protocol.NewUUID().String(), Standalone: true})
	foreign.start()
	foreign.awaitCaughtUp()
	n.start()
	n.awaitCaughtUp()
	check(t, errors.Join(n.controller().guard.check(t.Context()), foreign.controller().guard.check(t.Context())))
}
