package quorum

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

func TestSelfManagedQuorumBecomesDynamicAndGrows(t *testing.T) {
	t.Parallel()
	first, second := newTestNode(t, 1), newTestNode(t, 2)
	founded := filepath.Join(t.TempDir(), "founded")
	first.set("klamm.quorum.controllers="+asVoters(first), "klamm.quorum.founded.file="+founded, "klamm.quorum.founded.file.create=true")
	first.format(asStatic)
	first.start()
	first.await("the record of its vote", func() bool { return first.has(sidefile.Voted) })
	if _, err := os.Stat(founded); err != nil || first.Metadata.KRaftVersion() != 1 {
		t.Errorf("kraft.version is %d, and the founded file has the error %v", first.Metadata.KRaftVersion(), err)
	}

	second.set("klamm.quorum.controllers=" + asVoters(first, second))
	second.format(asJoining)
	second.start()
	second.await("its vote", func() bool { return second.member.MissingVote() == nil })
	first.await("two voters", func() bool { return len(first.controller().voters.all()) == 2 })
}

// fakeManaged returns the state with which node 1 starts.
func fakeManaged(t *testing.T, recorded snapshot.Quorum, voted bool) *selfManaged {
	c := fakeController(t, recorded)
	c.Config.Quorum.Controllers = []config.Voter{{ID: 1}}
	if voted {
		check(t, sidefile.Voted.Create(vfs.OS(), c.Metadata.Dir))
	}
	m, err := c.newSelfManaged()
	check(t, err)
	return m
}

func TestOnlyARemovedVoterStaysAnObserver(t *testing.T) {
	other := voterOn(2, protocol.UUID{2})
	const joining = "has not become a voter yet"
	for _, c := range []struct {
		name                    string
		recorded                snapshot.Quorum
		votedBefore, votedAfter bool
		missing                 string
	}{
		{"new voter", dynamicQuorum(voterOn(1, ownDisk), other), false, true, ""},
		{"new node", dynamicQuorum(other), false, false, joining},
		{"new disk", dynamicQuorum(voterOn(1, earlierDisk), other), false, false, joining},
		{"earlier disk that is back", dynamicQuorum(voterOn(1, earlierDisk), other), true, false, joining},
		{"removed voter", dynamicQuorum(other), true, true, "run klamm cluster quorum add 1"},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := fakeManaged(t, c.recorded, c.votedBefore)
			expectVoted := func(when string, want bool) {
				m.recordProgress()
				if voted, err := sidefile.Voted.Exists(vfs.OS(), m.Metadata.Dir); err != nil || voted != want {
					t.Errorf("%s it has caught up, the mark exists: %t, %v", when, voted, err)
				}
			}
			expectVoted("before", c.votedBefore)
			m.caughtUp.Store(true)
			expectVoted("after", c.votedAfter)
			if want := c.missing == joining; m.awaitsVote() != want || m.unsettled() != want {
				t.Errorf("it awaits a vote: %t, and is unsettled: %t, want %t", m.awaitsVote(), m.unsettled(), want)
			}
			if c.missing == "" {
				check(t, m.missingVote())
			} else {
				expectError(t, m.missingVote(), c.missing)
			}
		})
	}
}

// activeController responds to DescribeQuorum with the times at which voters 1 and 2 have last fetched.
func activeController(firstMs, secondMs int64) requestor {
	return func(context.Context, kmsg.Request) (kmsg.Response, error) {
		voters := []kmsg.DescribeQuorumResponseTopicPartitionReplicaState{{ReplicaID: 1, LastFetchTimestamp: firstMs}, {ReplicaID: 2, LastFetchTimestamp: secondMs}}
		return &kmsg.DescribeQuorumResponse{Topics: []kmsg.DescribeQuorumResponseTopic{{Partitions: []kmsg.DescribeQuorumResponseTopicPartition{{CurrentVoters: voters}}}}}, nil
	}
}

func TestNewDiskReplacesOnlyASilentVoter(t *testing.T) {
	m := fakeManaged(t, dynamicQuorum(voterOn(1, earlierDisk), voterOn(2, protocol.UUID{2})), false)
	unreachable := func(context.Context, kmsg.Request) (kmsg.Response, error) { return nil, errors.New("unreachable") }
	const joining, duplicate = "has not become a voter yet", "another running controller is the voter with node.id 1"
	for _, step := range []struct {
		name    string
		active  requestor
		gone    bool
		missing string
	}{
		{"there is no evidence", unreachable, false, joining},
		{"it may have only just stopped", activeController(10_000, 10_100), false, joining},
		{"it has not fetched since", activeController(10_000, 11_000), false, joining},
		{"it has fetched again", activeController(11_500, 11_600), false, duplicate},
		{"it pauses", activeController(11_500, 13_500), false, duplicate},
		{"it has stopped", activeController(11_500, 13_501), true, joining},
	} {
		if gone := m.predecessorIsGone(t.Context(), step.active); gone != step.gone {
			t.Errorf("%s, and it counts as gone: %t", step.name, gone)
		}
		expectError(t, m.missingVote(), step.missing)
	}
}
