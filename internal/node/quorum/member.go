package quorum

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/metadata/follower"
	"github.com/klamm/klamm/metadata/replay"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// Member is a controller or an observer.
type Member interface {
	host.Quorum
	// Start starts the member's goroutines in the stage.
	Start(context.Context, *host.Stage) error
	// Close releases the member's files, after the stage has stopped.
	Close() error
	// Epoch returns that of the active controller, or of the last one.
	Epoch() protocol.ControllerEpoch
	// Obstacle returns why this node takes no part in the quorum or cannot follow it, if it knows.
	Obstacle() error
	// MissingVote returns why this node is not a voter, if klamm.quorum.controllers lists it.
	MissingVote() error
}

// Open returns the member that the node's roles call for.
func Open(ctx context.Context, n *host.Node) (Member, error) {
	if n.Config.Node.IsController {
		return openController(ctx, n)
	}
	return openObserver(n)
}

// metadataFetchWait is how long the active controller may hold a fetch, as in Kafka.
const metadataFetchWait = 500 * time.Millisecond

// requestTimeout is controller.quorum.request.timeout.ms, where 0 means the default.
func requestTimeout(n *host.Node) time.Duration {
	return cmp.Or(n.Config.Quorum.RequestTimeout, 2*time.Second)
}

func raftClientID(n *host.Node) string { return fmt.Sprintf("raft-client-%d", n.Config.Node.ID) }

// clientConfig is for requests about the metadata log and its voters.
func clientConfig(n *host.Node) client.Config {
	return client.Config{ClientID: raftClientID(n), StallTimeout: metadataFetchWait + requestTimeout(n)}
}

func followerConfig(n *host.Node, connect host.Connect) follower.Config {
	return follower.Config{
		NodeID:      n.Config.Node.ID,
		DirectoryID: n.Dirs[0].ID(),
		ClusterID:   n.ClusterID,
		Bootstrap:   n.Config.Quorum.Bootstrap,
		Tasks:       &n.Tasks,
		DialNode: func(ctx context.Context, id protocol.NodeID, addr string) (follower.Conn, error) {
			return connect(ctx, id, addr)
		},
		Replica:          n.Metadata.History,
		History:          n.Metadata.History,
		FS:               n.Metadata.FS,
		Dir:              n.Metadata.Dir,
		RequestTimeout:   n.Config.Quorum.RequestTimeout,
		MaxWait:          metadataFetchWait,
		RetryBackoff:     max(n.Config.Quorum.RetryBackoff, time.Millisecond),
		FetchMaxBytes:    n.Config.Quorum.FetchMaxBytes,
		SnapshotMaxBytes: n.Config.Quorum.SnapshotMaxBytes,
	}
}

func snapshotPace(n *host.Node, take func(context.Context) error) replay.SnapshotPace {
	pace := replay.SnapshotPace{Take: take, Age: n.Config.Metadata.SnapshotInterval, Trim: time.Minute, Tasks: &n.Tasks}
	if _, set := n.Config.Static["metadata.log.max.record.bytes.between.snapshots"]; set {
		pace.Bytes = n.Config.Metadata.SnapshotBytes
	}
	return pace
}
