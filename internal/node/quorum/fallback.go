package quorum

import (
	"context"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/metadata/follower"
	"github.com/klamm/klamm/raftlog"
)

// leaderlessTimeout is how long a voter waits for Raft to find a leader before it fetches the log
// instead. It may have been removed while it was down, or it may refuse the leader's login because
// it lacks the metadata that only the leader can send.
const leaderlessTimeout = 3 * time.Second

// startPollInterval is how often the follower checks whether Raft has started.
const startPollInterval = 20 * time.Millisecond

// newFollower returns the follower that fetches the log while Raft does not deliver it: on a
// controller that is not a voter, and on a voter without a leader.
func (c *controllerRole) newFollower() *follower.Follower {
	cfg := followerConfig(c.Node, c.connect)
	cfg.Known = c.voters.addresses
	if len(c.voters.initial) == 0 {
		// The node joins a quorum that its configuration may still describe as static.
		for _, v := range c.Config.Quorum.Voters {
			if v.ID != c.own.ID {
				cfg.Bootstrap = append(slices.Clip(cfg.Bootstrap), v.Address())
			}
		}
	}
	cfg.Due = c.awaitFetchNeeded
	return follower.New(cfg, c.Log)
}

// awaitFetchNeeded returns once Raft does not deliver the log, or ctx ends.
func (c *controllerRole) awaitFetchNeeded(ctx context.Context, idle func()) {
	for ctx.Err() == nil {
		_, changed := c.engine.Leadership()
		member, known := c.engine.IsMember()
		pause := leaderlessTimeout
		switch voters := c.voters.logVoters(); {
		case !known:
			pause = startPollInterval
		case c.engine.HasLeader():
			c.leaderSeen = time.Now()
		case member && (voters == nil || slices.ContainsFunc(voters, c.isOwn)): // nil in a static quorum
			pause -= time.Since(c.leaderSeen)
			if pause <= 0 {
				return
			}
		default:
			return
		}
		if idle != nil {
			idle()
			idle = nil
		}
		wait.ReceiveWithin(ctx, changed, pause)
	}
}

func (c *controllerRole) isOwn(v raftlog.Voter) bool {
	return v.ID == c.own.ID && v.DirectoryID == c.own.DirectoryID
}

// reportFetchedLeader passes the leader that the follower has discovered to the Raft engine.
func (c *controllerRole) reportFetchedLeader(ctx context.Context) error {
	for {
		leader, epoch, changed := c.follower.Leadership()
		c.engine.Told(leader, epoch)
		if !wait.Receive(ctx, changed) {
			return nil
		}
	}
}
