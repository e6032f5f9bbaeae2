package quorum

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/klamm/klamm/internal/logfile/quorumstate"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/metadata/follower"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// observer is the Member of a broker-only node. It fetches the metadata log and has no vote.
type observer struct {
	*follower.Follower
	node *host.Node
}

func openObserver(n *host.Node) (Member, error) {
	fsys, dir := n.Metadata.FS, n.Metadata.Dir
	if err := snapshot.RemoveUnfinished(fsys, dir); err != nil {
		return nil, err
	}
	state, _, err := quorumstate.Read(fsys, dir)
	if err != nil {
		// The log knows the epoch of its last record, which is all that is needed.
		n.Log.Warn().Err(err).Msg("cannot read quorum-state; it will be rewritten")
		state.LeaderEpoch = 0
	}
	voters := make(map[protocol.NodeID]string)
	for _, v := range n.Config.Quorum.Voters {
		voters[v.ID] = v.Address()
	}
	ids := slices.Sorted(maps.Keys(voters))

	o := &observer{node: n}
	cfg := followerConfig(n, o.Connector(clientConfig(n)))
	cfg.Voters, cfg.Epoch = voters, state.LeaderEpoch
	logged := newLoggedVoters(n) // the controllers in its file may have been replaced
	cfg.Known, cfg.Retrying = logged.addresses, sync.OnceFunc(logged.readUnreplayed)
	cfg.Learned = func(leader protocol.NodeID, epoch protocol.ControllerEpoch) error {
		return quorumstate.New(leader, epoch, ids).Write(fsys, dir)
	}
	o.Follower = follower.New(cfg, n.Log)
	return o, nil
}

// loggedVoters are the voters in a broker's log. A start replays only the newest snapshot, so the last
// record after that counts too until the replay has reached it.
type loggedVoters struct {
	node       *host.Node
	replayed   *voterSet
	end        int64 // of the log at the start
	unreplayed atomic.Pointer[record.Voters]
}

func newLoggedVoters(n *host.Node) *loggedVoters {
	replayer := n.Metadata.Replayer
	end, _ := replayer.End()
	return &loggedVoters{node: n, replayed: &voterSet{log: replayer.Quorum, names: []string{n.ControllerListener()}}, end: end}
}

// readUnreplayed reads the log after the snapshot. A broker that reaches the leader at once does not need that.
func (l *loggedVoters) readUnreplayed() {
	voters, err := l.node.Metadata.Replayer.UnreplayedVoters()
	if err != nil {
		l.node.Log.Warn().Err(err).Msg("cannot read the voters in the metadata log")
	}
	l.unreplayed.Store(voters)
}

func (l *loggedVoters) addresses() map[protocol.NodeID]string {
	addresses := l.replayed.addresses()
	if voters := l.unreplayed.Load(); voters != nil && l.node.Metadata.Replayer.Image().Offset() < l.end-1 {
		for _, v := range l.replayed.list(voters) {
			addresses[v.ID] = v.Endpoint
		}
	}
	return addresses
}

func (o *observer) Start(_ context.Context, stage *host.Stage) error {
	replayer := o.node.Metadata.Replayer
	stage.Run("metadata follower", o.Run)
	stage.Run("snapshots", func(ctx context.Context) error {
		return replayer.RunSnapshots(ctx, snapshotPace(o.node, replayer.WriteSnapshot))
	})
	return nil
}

func (o *observer) Connector(cfg client.Config) host.Connect {
	return o.node.Connector(o.node.ControllerListener(), cfg, nil)
}

func (o *observer) Epoch() protocol.ControllerEpoch {
	_, epoch, _ := o.Leadership()
	return epoch
}

func (*observer) Resign()            {}
func (*observer) PollWrites() int    { return 0 }
func (*observer) Obstacle() error    { return nil }
func (*observer) MissingVote() error { return nil }
func (*observer) Close() error       { return nil }
