package quorum

import (
	"errors"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/klamm/klamm/admin/offline"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
	"github.com/klamm/klamm/storage/vfs"
	"github.com/klamm/klamm/telemetry"
)

// startLoneVoter returns the active controller of a static quorum.
func startLoneVoter(t *testing.T) *testNode {
	n := newTestNode(t, 1)
	n.set("controller.quorum.voters=" + asVoters(n))
	n.format(asStatic)
	n.start()
	n.awaitCaughtUp()
	return n
}

func TestLoneVoterLeadsInANewEpochAfterEachStart(t *testing.T) {
	t.Parallel()
	n := startLoneVoter(t)
	first := n.member.Epoch()
	check(t, n.stop())
	n.start()
	n.awaitCaughtUp()
	if n.leader() != n.id || n.member.Epoch() <= first {
		t.Errorf("the leader is %d in epoch %d, after epoch %d", n.leader(), n.member.Epoch(), first)
	}
	check(t, errors.Join(n.member.Obstacle(), n.member.MissingVote()))
	// The registration of the first run must not count as a sign that the image is current.
	registered, _ := n.Metadata.Replayer.Image().Controller(n.id)
	if want := protocol.UUID(n.controller().registration.IncarnationID); registered.IncarnationID != want {
		t.Errorf("caught up with the incarnation %s, want %s", registered.IncarnationID, want)
	}
}

func TestVoterThatLostItsRaftStoreIsRefused(t *testing.T) {
	t.Parallel()
	n := startLoneVoter(t)
	check(t, n.stop())
	check(t, sidefile.RaftStore.Remove(vfs.OS(), n.metadataDir()))
	expectError(t, n.tryStart(), "raft.db is gone", "remove raft.mark too")

	check(t, sidefile.RaftMark.Remove(vfs.OS(), n.metadataDir()))
	n.start()
	n.awaitCaughtUp()
}

func TestControllerThatAppendsNothingStopsWhenItsMetadataDirectoryFails(t *testing.T) {
	t.Parallel()
	n := newTestNode(t, 1)
	n.set("controller.quorum.voters=" + asVoters(n, newTestNode(t, 2)))
	n.format(offline.FormatOptions{ClusterID: testCluster})
	n.start()
	n.controller().Dirs[0].Fail(errors.New("a bad sector"))
	expectError(t, n.awaitFailure(), "a bad sector")
}

func TestControllerWithoutVotersIsRefused(t *testing.T) {
	t.Parallel()
	n := newTestNode(t, 1)
	n.set("controller.quorum.voters=" + asVoters(n))
	n.format(asStatic)
	n.settings = nil
	bootstrapFrom(n)
	expectError(t, n.tryStart(), "controller.quorum.voters is empty", "format it again")
}

func TestControllerCompletesARecovery(t *testing.T) {
	t.Parallel()
	n := startLoneVoter(t)
	check(t, n.stop())
	check(t, sidefile.Recovered.Create(vfs.OS(), n.metadataDir()))
	n.start()
	n.await("the removal of the recovery's mark", func() bool { return !n.has(sidefile.Recovered) })
}

func TestJoiningControllerExplainsWhyItWaits(t *testing.T) {
	t.Parallel()
	founder, joiner := newTestNode(t, 1), newTestNode(t, 2)
	bootstrapFrom(founder, joiner)
	founder.format(asStandalone)
	joiner.format(asJoining)
	joiner.start()
	expectError(t, joiner.member.Obstacle(), "only joins an existing quorum")

	founder.start()
	joiner.awaitCaughtUp()
	check(t, joiner.member.Obstacle())
	joiner.await("the leader", func() bool { return joiner.leader() == founder.id })
	if got := joiner.controller().voters.ids(); !slices.Equal(got, []protocol.NodeID{1}) {
		t.Errorf("the voters are %v, but nobody has added the observer", got)
	}
}

func TestUnattendedVoterWaitsForAllOthers(t *testing.T) {
	t.Parallel()
	first, second := newTestNode(t, 1), newTestNode(t, 2)
	for _, n := range []*testNode{first, second} {
		n.set("controller.quorum.voters="+asVoters(first, second), "controller.quorum.election.timeout.ms=200", "controller.quorum.fetch.timeout.ms=500")
		n.format(offline.FormatOptions{ClusterID: testCluster, Unattended: true})
	}
	first.start()
	first.await("an obstacle", func() bool { return first.member.Obstacle() != nil })
	second.start()
	for _, n := range []*testNode{first, second} {
		n.await("a leader", func() bool { return n.leader() != protocol.NoNode })
		if err := n.member.Obstacle(); err != nil || n.has(sidefile.RaftFounding) {
			t.Errorf("node %d is still founding the quorum, with the obstacle %v", n.id, err)
		}
	}
}

func TestStaticVoterThatMustJoinIsFormattedToDoSo(t *testing.T) {
	for advice, managed := range map[string]*selfManaged{"klamm cluster quorum replace 1": nil, "joins the quorum at its next start": {}} {
		c := fakeController(t, snapshot.Quorum{})
		c.managed, c.bootstrap = managed, []record.Record{&record.FeatureLevel{Name: "metadata.version", Level: 33}}
		err := c.prepareToJoin(raftlog.ErrMustJoin)
		expectError(t, err, raftlog.ErrMustJoin.Error(), advice)
		header, records, _, err := snapshot.ReadBootstrap(vfs.OS(), c.Metadata.Dir)
		if err != nil || !FormattedToJoin(header.KRaft) || len(records) != 1 {
			t.Errorf("the bootstrap checkpoint has the quorum %+v and %d records: %v", header.KRaft, len(records), err)
		}
	}
}

// The directories of node 1, which the tests without a running node play.
var ownDisk, earlierDisk = protocol.UUID{1}, protocol.UUID{9}

// voterOn returns a voter whose controller listener is at the host "node" and its ID.
func voterOn(id protocol.NodeID, disk protocol.UUID) record.Voter {
	return record.Voter{ID: id, DirectoryID: disk, Endpoints: []record.VoterEndpoint{{Name: "CONTROLLER", Host: "node" + strconv.Itoa(int(id)), Port: 9093}}}
}

func dynamicQuorum(voters ...record.Voter) snapshot.Quorum {
	return snapshot.Quorum{Version: 1, Voters: &record.Voters{Voters: voters}}
}

// fakeController returns node 1 with a log that records a quorum. It has neither Raft nor a network.
func fakeController(t *testing.T, recorded snapshot.Quorum) *controllerRole {
	cfg := &config.Config{}
	cfg.Node.ID = 1
	return &controllerRole{
		Node:   &host.Node{Config: cfg, Metadata: &host.Metadata{FS: vfs.OS(), Dir: t.TempDir()}},
		own:    raftlog.Voter{ID: 1, DirectoryID: ownDisk},
		voters: &voterSet{log: func() snapshot.Quorum { return recorded }, names: []string{"CONTROLLER"}},
	}
}

func TestVotersThatWouldDenyEachOtherAreRefused(t *testing.T) {
	for _, c := range []struct {
		name       string
		authorizer bool
		voters     int
		protocol   string
		superUsers []string
		refused    bool
	}{
		{"anonymous peers", true, 3, "PLAINTEXT", []string{"User:admin"}, true},
		{"no authorizer", false, 3, "PLAINTEXT", nil, false},
		{"no peers", true, 1, "PLAINTEXT", nil, false},
		{"peers that log in", true, 3, "SASL_SSL", nil, false},
		{"anonymous super user", true, 3, "PLAINTEXT", []string{"User:ANONYMOUS"}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			role := fakeController(t, snapshot.Quorum{})
			role.voters.initial = make([]raftlog.Voter, c.voters)
			role.Config.Authorization.Enabled, role.Config.Authorization.SuperUsers = c.authorizer, c.superUsers
			role.Config.Listeners.Controller = []config.Listener{{Name: "CONTROLLER", Protocol: c.protocol}}
			if err := role.checkPeersAdmitted(); c.refused {
				expectError(t, err, "Add User:ANONYMOUS to super.users")
			} else {
				check(t, err)
			}
		})
	}
}

// A voter must keep its quorum-state, which shows that a Raft store has lost votes.
func TestOnlyANonVoterForgetsTheEpochOfAnEarlierRole(t *testing.T) {
	other := voterOn(2, protocol.UUID{2})
	for name, c := range map[string]struct {
		recorded snapshot.Quorum
		votes    bool
	}{
		"static quorum":           {snapshot.Quorum{}, true},
		"voter":                   {dynamicQuorum(voterOn(1, ownDisk), other), true},
		"former broker":           {dynamicQuorum(other), false},
		"voter with another disk": {dynamicQuorum(voterOn(1, earlierDisk), other), false},
	} {
		role := fakeController(t, c.recorded)
		role.voters.initial = []raftlog.Voter{role.own}
		check(t, raftlog.WriteObserverState(role.Metadata.Dir, 2, 7, nil))
		for range 2 { // the second start may find no file
			initial, err := role.prepareRaft()
			check(t, err)
			epoch, err := raftlog.ReadObserverEpoch(role.Metadata.Dir)
			check(t, err)
			if (len(initial) > 0) != c.votes || (epoch == 7) != c.votes {
				t.Errorf("%s: the initial voters are %v, and quorum-state has epoch %d", name, initial, epoch)
			}
		}
	}
}

func TestObserverFollowsAndRemembersTheEpoch(t *testing.T) {
	t.Parallel()
	voter, n := startLoneVoter(t), newTestNode(t, 2)
	epoch, offset := voter.member.Epoch(), voter.Metadata.Replayer.Image().Offset()
	n.set("process.roles=broker", "listeners=PLAINTEXT://"+n.port.String(), "controller.quorum.voters="+asVoters(voter))
	n.format(asStatic)
	// A damaged quorum-state must not stop an observer, which has no votes to lose.
	check(t, os.MkdirAll(n.metadataDir(), 0o755))
	check(t, sidefile.QuorumState.Replace(vfs.OS(), n.metadataDir(), []byte("{")))
	n.start()
	n.await("the voter's records", func() bool { return n.Metadata.Replayer.Image().Offset() >= offset })
	n.await("the leader", func() bool { return n.leader() == voter.id })
	check(t, errors.Join(n.member.Obstacle(), n.member.MissingVote()))

	voterMetrics, observerMetrics := raftMetricsOf(voter), raftMetricsOf(n)
	for family, want := range map[*telemetry.Family]float64{raftLeader: float64(voter.id), raftEpoch: float64(epoch)} {
		if voterMetrics[family.Name] != want || observerMetrics[family.Name] != want {
			t.Errorf("%s is %v on the voter and %v on the observer, want %v", family.Name, voterMetrics[family.Name], observerMetrics[family.Name], want)
		}
	}
	if state := raftState.Name + " current_state "; voterMetrics[state+"leader"] != 1 || observerMetrics[state+"observer"] != 1 {
		t.Errorf("the states are wrong in %v and %v", slices.Sorted(maps.Keys(voterMetrics)), slices.Sorted(maps.Keys(observerMetrics)))
	}

	check(t, errors.Join(n.stop(), voter.stop()))
	n.start()
	if got := n.member.Epoch(); got != epoch {
		t.Errorf("after a restart without a controller, the epoch is %d, want %d", got, epoch)
	}
}

// raftMetricsOf returns the values by name and labels.
func raftMetricsOf(n *testNode) map[string]float64 {
	values := map[string]float64{}
	metrics := Metrics{Node: n.Node, Member: func() Member { return n.member }}
	metrics.emitRaft(func(f *telemetry.Family, value float64, labels ...string) {
		values[strings.Join(append([]string{f.Name}, labels...), " ")] = value
	})
	return values
}
