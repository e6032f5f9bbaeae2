package node

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/klamm/klamm/api"
	"github.com/klamm/klamm/internal/base/dial"
	"github.com/klamm/klamm/metadata/follower"
	"github.com/klamm/klamm/metadata/replay"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
	"github.com/klamm/klamm/raftlog"
	"github.com/klamm/klamm/storage/vfs"
)

// startFollower starts in the stage what fills the metadata log of a node that
// has no vote.
func (n *node) startFollower(below *stage, meta *metadata) (*follower.Follower, error) {
	if err := snapshot.RemoveUnfinished(vfs.OS(), meta.dir); err != nil {
		return nil, err
	}
	epoch, err := raftlog.ReadObserverEpoch(meta.dir)
	if err != nil {
		// The log knows the epoch of its last record, which is all that is needed.
		n.log.Warn().Err(err).Msg("cannot read quorum-state; it will be rewritten")
		epoch = 0
	}
	voters := make(map[protocol.NodeID]string)
	for _, v := range n.cfg.Quorum.Voters {
		voters[v.ID] = v.Address()
	}
	ids := slices.Sorted(maps.Keys(voters))
	cfg := n.followerConfig(meta)
	cfg.Voters, cfg.Epoch = voters, epoch
	cfg.Learned = func(leader protocol.NodeID, epoch protocol.ControllerEpoch) error {
		return raftlog.WriteObserverState(meta.dir, leader, epoch, ids)
	}
	f := follower.New(cfg, n.log)
	below.run("metadata follower", f.Run)
	below.run("snapshots", func(ctx context.Context) error {
		return meta.replayer.RunSnapshots(ctx, n.snapshotPace(meta.replayer.WriteSnapshot))
	})
	return f, nil
}

// metadataFetchWait is how long the active controller may hold a fetch, as in Kafka.
const metadataFetchWait = 500 * time.Millisecond

// quorumConnector opens connections for requests about the metadata log and its voters.
func (n *node) quorumConnector() connectFunc {
	return n.connector(n.controllerListener(), client.Config{
		ClientID:     n.raftClientID(),
		StallTimeout: metadataFetchWait + n.quorumRequestTimeout(),
	})
}

func (n *node) raftClientID() string { return fmt.Sprintf("raft-client-%d", n.cfg.Node.ID) }

// quorumRequestTimeout is controller.quorum.request.timeout.ms, where 0 means the default.
func (n *node) quorumRequestTimeout() time.Duration {
	return cmp.Or(n.cfg.Quorum.RequestTimeout, 2*time.Second)
}

func (n *node) followerConfig(meta *metadata) follower.Config {
	connect := n.quorumConnector()
	return follower.Config{
		NodeID:      n.cfg.Node.ID,
		DirectoryID: n.dirs[0].ID(),
		ClusterID:   n.cluster,
		Bootstrap:   n.cfg.Quorum.Bootstrap,
		DialNode: func(ctx context.Context, id protocol.NodeID, addr string) (follower.Conn, error) {
			conn, err := connect(ctx, id, addr)
			if err != nil {
				return nil, err // a nil *client.Conn must not become a Conn
			}
			return conn, nil
		},
		Replica:          meta.history,
		History:          meta.history,
		FS:               vfs.OS(),
		Dir:              meta.dir,
		RequestTimeout:   n.cfg.Quorum.RequestTimeout,
		MaxWait:          metadataFetchWait,
		RetryBackoff:     max(n.cfg.Quorum.RetryBackoff, time.Millisecond),
		FetchMaxBytes:    n.cfg.Quorum.FetchMaxBytes,
		SnapshotMaxBytes: n.cfg.Quorum.SnapshotMaxBytes,
	}
}

func (n *node) snapshotPace(take func(context.Context) error) replay.SnapshotPace {
	return replay.SnapshotPace{
		Take:  take,
		Bytes: n.cfg.Metadata.SnapshotBytes,
		Age:   n.cfg.Metadata.SnapshotInterval,
		Trim:  time.Minute,
	}
}

// endpointOn returns the function that finds a controller for the responses of a listener.
// A client must be sent to the listener of the same name, whose protocol it speaks.
func (q *quorum) endpointOn(listener string, meta *metadata) func(protocol.NodeID) (string, uint16, bool) {
	if listener == q.voters.names[0] {
		return q.endpoint
	}
	return func(id protocol.NodeID) (string, uint16, bool) {
		if voters := q.voters.log().Voters; voters != nil {
			for _, v := range voters.Voters {
				for _, e := range v.Endpoints {
					if v.ID == id && e.Name == listener {
						return e.Host, e.Port, !dial.IsWildcard(e.Host)
					}
				}
			}
		}
		if registered, ok := meta.replayer.Image().Controller(id); ok {
			e, ok := api.Endpoint(registered.Endpoints, listener)
			return e.Host, e.Port, ok && !dial.IsWildcard(e.Host)
		}
		return "", 0, false
	}
}

// endpoint returns the address of a controller for a response. It is never a wildcard.
func (q *quorum) endpoint(id protocol.NodeID) (string, uint16, bool) {
	addr, _ := q.voterAddress(id)
	host, port, err := protocol.SplitAddress(addr)
	usable := err == nil && !dial.IsWildcard(host)
	if !usable && id == q.own.ID && len(q.advertised) > 0 && q.voters.version() > 0 {
		return q.advertised[0].Host, q.advertised[0].Port, true
	}
	return host, port, usable
}
