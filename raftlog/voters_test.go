package raftlog_test

import (
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
)

// dynamic is a quorum of three voters and a fourth node that waits to join. All nodes see a change
// of the log's voters at once.
type dynamic struct {
	*cluster
	voters []raftlog.Voter // all four nodes
	named  atomic.Pointer[[]raftlog.Voter]
}

func newDynamic(t *testing.T, change func(*raftlog.Config)) *dynamic {
	d := &dynamic{cluster: &cluster{t: t}}
	var listeners []net.Listener
	for i := range 4 {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = ln.Close() })
		listeners = append(listeners, ln)
		d.voters = append(d.voters, raftlog.Voter{ID: protocol.NodeID(i + 1), DirectoryID: protocol.UUID{byte(i + 1), 1}, Endpoint: ln.Addr().String()})
	}
	d.name(0, 1, 2)
	for i, ln := range listeners {
		n := &member{snaps: &snapshots{}, ln: ln, cfg: raftlog.Config{
			Dir: t.TempDir(), NodeID: d.voters[i].ID, DirectoryID: d.voters[i].DirectoryID, ClusterID: "a-cluster",
			LogVoters:       func() []raftlog.Voter { return *d.named.Load() },
			ElectionTimeout: 400 * time.Millisecond, FetchTimeout: 800 * time.Millisecond,
			FirstEntry: firstEntry,
			Logger:     zerolog.New(zerolog.NewTestWriter(t)).Level(zerolog.InfoLevel).With().Int("node", i+1).Logger(),
		}}
		if i < 3 {
			n.cfg.Voters = d.voters[:3]
		}
		if change != nil {
			change(&n.cfg)
		}
		d.nodes = append(d.nodes, n)
		go n.listen(ln)
		d.start(i)
	}
	return d
}

// name sets the voters in the log.
func (d *dynamic) name(nodes ...int) {
	var voters []raftlog.Voter
	for _, i := range nodes {
		voters = append(voters, d.voters[i])
	}
	d.named.Store(&voters)
}

func (d *dynamic) engine(i int) *raftlog.Engine { return d.nodes[i].engine.Load() }

func (d *dynamic) await(what string, ok func() bool) {
	d.t.Helper()
	for deadline := time.Now().Add(20 * time.Second); !ok(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			d.t.Fatal("not yet: " + what)
		}
	}
}

// A node that waits to join does not vote and has no log. It catches up, is promoted, and then its
// vote counts.
func TestVoterIsAdded(t *testing.T) {
	t.Parallel()
	d := newDynamic(t, nil)
	lead := d.propose("a", 0, 1, 2)
	if member, known := d.engine(3).IsMember(); member || !known {
		t.Error("it is a member from the start")
	}
	if m, _ := d.engine(lead).Member(d.voters[3]); m != (raftlog.Membership{}) {
		t.Errorf("before: %+v", m)
	}
	d.engine(lead).Invite(d.voters[3])
	d.await("all of the log to be there", func() bool {
		m, _ := d.engine(lead).Member(d.voters[3])
		return m.Member && m.CaughtUp
	})
	if m, _ := d.engine(lead).Member(d.voters[3]); m.Votes {
		t.Error("it votes before it is named")
	}
	d.name(0, 1, 2, 3)
	d.engine(lead).Uninvite(d.voters[3])
	d.propose("b", 0, 1, 2)
	d.await("its vote", func() bool {
		m, _ := d.engine(lead).Member(d.voters[3])
		return m.Votes && d.engine(lead).Settled()
	})
	d.crash(lead)
	left := slices.DeleteFunc([]int{0, 1, 2, 3}, func(i int) bool { return i == lead })
	d.propose("c", left...)
	d.agree(left...)
	// Three of four voters are needed, so nothing commits if one more stops.
	next, cur := d.leader(left...)
	other := slices.DeleteFunc(slices.Clone(left), func(i int) bool { return i == next })[0]
	d.crash(other)
	leading(t, d.engine(next), "the end of the leadership", func(l raftlog.Leadership) bool { return !l.Leading || l.Epoch != cur.Epoch })
}

// The metadata log is not synced, so a power loss can take the records that made a quorum dynamic, while Raft keeps the
// members that followed from them.
func TestVotersReturnWithoutTheRecordsOfTheirChange(t *testing.T) {
	t.Parallel()
	d := newDynamic(t, func(cfg *raftlog.Config) {
		if cfg.Voters == nil {
			return
		}
		cfg.Voters = slices.Clone(cfg.Voters)
		for i := range cfg.Voters {
			cfg.Voters[i].DirectoryID = protocol.ZeroUUID
		}
	})
	for i, voters := range [][]int{{0, 1, 2, 3}, {0, 3}} {
		d.name(voters...)
		d.propose(fmt.Sprint("change ", i), 0, 1, 2, 3) // The leader may be among the removed voters.
		d.await("the members to be the voters", func() bool {
			return slices.ContainsFunc(voters, func(voter int) bool { return d.engine(voter).Settled() })
		})
	}
	d.crash(0)
	d.crash(3)
	d.name()
	d.start(0)
	d.start(3)
	d.propose("after the power loss", 0, 3)
}

// Of four voters, the leader is lost, and the new voter has the longest log. It needs the vote of a node that has missed its promotion.
func TestVoteForANewVoterWhosePromotionWasMissed(t *testing.T) {
	t.Parallel()
	const lost, behind, unaware, added = 0, 1, 2, 3
	// A node that has not even seen the candidate join may have been restored, and must not undo that.
	for _, hasSeenItJoin := range []bool{true, false} {
		d := newDynamic(t, patient)
		leader := d.engine(lost)
		leader.Lead()
		d.propose("a", lost)
		if hasSeenItJoin {
			d.inviteFourth()
			d.propose("b", lost)
		}
		d.agree(lost, behind, unaware)
		d.crash(unaware)
		d.name(lost, behind, unaware, added)
		d.propose("c", lost)
		d.await("the promotion", leader.Settled)
		d.crash(behind)
		status := leader.Status()
		go func() {
			_, _ = leader.Propose(t.Context(), status.Leadership.Epoch, firstEntry(status.Leadership.Epoch))
		}()
		d.await("the new voter to be ahead", func() bool { return d.engine(added).Status().LastIndex > status.LastIndex })
		d.crash(lost)
		d.start(unaware)
		d.engine(unaware).AwaitRunning(t)
		if preVote, vote := d.engine(added).AskForVote(t, d.voters[unaware]); preVote != hasSeenItJoin || vote != hasSeenItJoin {
			t.Errorf("a voter that has seen the candidate join (%t) grants the pre-vote (%t) and the vote (%t)", hasSeenItJoin, preVote, vote)
		}
	}
}

// A voter that is removed right after it has lost an early election gets no more appends, and must fetch the log instead.
func TestLoserOfAnEarlyElectionForgetsASilentWinner(t *testing.T) {
	t.Parallel()
	d := newDynamic(t, nil)
	d.crash(1)
	d.crash(2)
	loser := d.engine(0)
	loser.AwaitRunning(t)
	loser.LoseElection(d.voters[1])
	leading(t, loser, "the winner", func(l raftlog.Leadership) bool { return l.Leader == d.voters[1].ID })
	d.await("it to forget the winner", func() bool { return !loser.HasLeader() })
}

func TestNodeWithoutAVoteForgetsItsLeaderWhenRaftRestarts(t *testing.T) {
	t.Parallel()
	d := newDynamic(t, nil)
	d.engine(d.propose("a", 0, 1, 2)).Invite(d.voters[3])
	d.await("it to follow", d.engine(3).HasLeader)
	for i := range 3 {
		d.crash(i)
	}
	d.engine(3).RestartRaft()
	d.await("it to forget the leader", func() bool { return !d.engine(3).HasLeader() })
}

// An uninvited node is removed from the membership, and can be invited again.
func TestUninvitedNodeIsRemoved(t *testing.T) {
	t.Parallel()
	d := newDynamic(t, nil)
	lead := d.propose("a", 0, 1, 2)
	for range 2 {
		d.engine(lead).Invite(d.voters[3])
		d.await("it to become a member", func() bool { m, _ := d.engine(lead).Member(d.voters[3]); return m.Member })
		d.engine(lead).Uninvite(d.voters[3])
		d.await("it to be left", func() bool { m, _ := d.engine(lead).Member(d.voters[3]); return !m.Member })
	}
	d.propose("b", 0, 1, 2)
	d.agree(lead, 0, 1, 2)
}

// What a node acknowledged as an earlier member does not show that it still runs.
func TestStoppedNodeThatIsInvitedAgainIsNotCaughtUp(t *testing.T) {
	t.Parallel()
	d := newDynamic(t, nil)
	leader := d.engine(d.propose("a", 0, 1, 2))
	status := func() raftlog.Membership {
		m, _ := leader.Member(d.voters[3])
		return m
	}
	leader.Invite(d.voters[3])
	d.await("it to catch up", func() bool { return status().CaughtUp })
	d.crash(3)
	leader.Uninvite(d.voters[3])
	d.await("its removal", func() bool { return !status().Member })
	leader.Invite(d.voters[3])
	d.await("it to become a member", func() bool { return status().Member })
	if status().CaughtUp {
		t.Error("a stopped node counts as caught up")
	}
}

// A leader that is removed from the voters transfers its leadership, and stays out after a restart.
// The timeouts are so long that nothing else explains a new leader.
func TestLeaderIsRemoved(t *testing.T) {
	t.Parallel()
	d := newDynamic(t, func(cfg *raftlog.Config) {
		cfg.ElectionTimeout, cfg.FetchTimeout = 30*time.Second, time.Minute
	})
	d.engine(0).Lead()
	if i := d.propose("a", 0); i != 0 {
		t.Fatal(i)
	}
	d.agree(0, 1, 2)
	_, before := d.leader(0)
	d.name(1, 2)
	d.propose("b", 0) // triggers a check of the voters
	next, cur := d.leader(1, 2)
	if cur.Epoch != before.Epoch+1 {
		t.Errorf("epoch %d after %d", cur.Epoch, before.Epoch)
	}
	d.await("the members to be the voters", func() bool {
		m, _ := d.engine(next).Member(d.voters[0])
		return !m.Member && d.engine(next).Settled()
	})
	d.propose("c", 1, 2)
	if err := d.nodes[0].run.end(); err != nil {
		t.Error(err)
	}
	d.start(0)
	// It may start elections, depending on whether it knows of its removal. No voter votes for it,
	// and the leader is not disturbed.
	d.await("it to run", func() bool { _, known := d.engine(0).IsMember(); return known })
	d.engine(0).Lead()
	d.propose("d", 1, 2)
	if l, _ := d.engine(0).Leadership(); l.Leading {
		t.Error("it leads")
	}
	if _, now := d.leader(1, 2); now.Epoch != cur.Epoch {
		t.Errorf("epoch %d after %d", now.Epoch, cur.Epoch)
	}
}

// After a failed leadership transfer the same node can lead again and accept entries, whether it
// kept the leadership (regression B063) or lost it during the transfer (B062). The library would
// refuse entries forever.
func TestFailedLeadershipTransfer(t *testing.T) {
	t.Parallel()
	const (
		stays = "the leadership stays"
		alone = "no majority is left"
		other = "another is elected"
	)
	for _, name := range []string{stays, alone, other} {
		t.Run(name, func(t *testing.T) {
			d := newDynamic(t, nil)
			lead := d.propose("a", 0, 1, 2)
			rest := slices.DeleteFunc([]int{0, 1, 2}, func(i int) bool { return i == lead })
			d.crash(rest[0])
			if name == alone {
				d.crash(rest[1])
			}
			handed := make(chan struct{})
			go func() {
				defer close(handed)
				d.engine(lead).TransferTo(d.voters[rest[0]].ID)
			}()
			if name == other {
				d.engine(rest[1]).Lead()
			}
			<-handed
			d.start(rest[0])
			if name == alone {
				d.start(rest[1])
			}
			d.propose("b", 0, 1, 2)
			d.agree(0, 1, 2)
			d.elect(lead, 0, 1, 2)
			d.propose(fmt.Sprint("by ", lead), lead)
			d.agree(0, 1, 2)
		})
	}
}

// The leader removes a voter while the only other one is down, so that change is never committed.
// The two followers must still be able to elect each other.
func TestUncommittedRemovalLeavesTheMemberItsVote(t *testing.T) {
	t.Parallel()
	d := newDynamic(t, nil)
	lead := d.propose("a", 0, 1, 2)
	d.agree(lead, 0, 1, 2)
	removed, down := (lead+1)%3, (lead+2)%3
	d.crash(down)
	d.name(lead, down)
	d.engine(lead).Uninvite(d.voters[3]) // triggers a check of the voters
	leading(t, d.engine(lead), "the end of the leadership", func(l raftlog.Leadership) bool { return !l.Leading })
	if d.engine(lead).Settled() {
		t.Error("a change that is not committed counts as settled")
	}
	d.crash(lead)
	d.name(0, 1, 2)
	d.start(down)
	d.propose("b", removed, down)
}
