package node

import (
	"context"
	"slices"
	"time"

	"github.com/klamm/klamm/metadata/follower"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
)

// leaderless is for how long a voter waits for Raft to find a leader before it
// fetches the log instead. It may have been removed while it was away, or it may
// refuse the leader's login because it lacks the metadata that only the leader can bring.
const leaderless = 3 * time.Second

// startPause is how soon it is looked again whether Raft runs.
const startPause = 20 * time.Millisecond

// startObserver starts in the stage the follower that fetches the log while Raft does not
// bring it: on a controller that is not a voter, and on a voter without a leader.
func (n *node) startObserver(below *stage, meta *metadata, q *quorum) {
	cfg := n.followerConfig(meta)
	cfg.Known = func() map[protocol.NodeID]string {
		known := make(map[protocol.NodeID]string)
		for _, v := range q.voters.all() {
			known[v.ID] = v.Endpoint
		}
		return known
	}
	if len(q.voters.initial) == 0 {
		// It joins a quorum that its configuration may still describe as static.
		for _, v := range n.cfg.Quorum.Voters {
			if v.ID != q.own.ID {
				cfg.Bootstrap = append(slices.Clip(cfg.Bootstrap), v.Address())
			}
		}
	}
	cfg.Due = q.awaitUnfed
	q.told = follower.New(cfg, n.log)
	below.run("metadata follower", q.told.Run)
	below.run("leader of the observer", q.tell)
}

// awaitUnfed waits until Raft does not bring the log, or ctx is done.
func (q *quorum) awaitUnfed(ctx context.Context, idle func()) {
	for ctx.Err() == nil {
		_, changed := q.engine.Leadership()
		member, known := q.engine.IsMember()
		wait := leaderless
		switch voters := q.voters.logVoters(); {
		case !known:
			wait = startPause
		case q.engine.HasLeader():
			q.fed = time.Now()
		case member && (voters == nil || slices.ContainsFunc(voters, q.isOwn)): // nil in a static quorum
			if wait -= time.Since(q.fed); wait <= 0 {
				return
			}
		default:
			return
		}
		if idle != nil {
			idle()
			idle = nil
		}
		timer := time.NewTimer(wait)
		select {
		case <-timer.C:
		case <-changed:
		case <-ctx.Done():
		}
		timer.Stop()
	}
}

func (q *quorum) isOwn(v raftlog.Voter) bool {
	return v.ID == q.own.ID && v.DirectoryID == q.own.DirectoryID
}

// tell passes on to Raft's side who leads, as this observer has learned.
func (q *quorum) tell(ctx context.Context) error {
	for {
		leader, epoch, changed := q.told.Leadership()
		q.engine.Told(leader, epoch)
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}
