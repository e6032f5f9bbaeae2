package quorum

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/protocol"
)

// The delay between two checks doubles from the first value to the second: nodes that
// start together should find each other before clients do.
const (
	firstSplitCheck = 100 * time.Millisecond
	maxSplitCheck   = 5 * time.Second
)

// splitGuard stops a lone voter if a bootstrap server belongs to another quorum with the
// same cluster id, as when several nodes were formatted with --standalone. Both quorums
// would acknowledge different records at the same offsets.
type splitGuard struct {
	*controllerRole
	// isNewDisk is set until this disk has a Raft store. A quorum that lists its directory then knows an earlier
	// disk, which was formatted with the same --initial-controllers.
	isNewDisk bool
}

// openSplitGuard makes the first check. It must precede the opening of Raft.
func (c *controllerRole) openSplitGuard(ctx context.Context) (*splitGuard, error) {
	hasStore, err := sidefile.RaftStore.Exists(c.Metadata.FS, c.Metadata.Dir)
	if err != nil {
		return nil, err
	}
	g := &splitGuard{controllerRole: c, isNewDisk: !hasStore}
	err = g.check(ctx)
	g.isNewDisk = false
	return g, err
}

func (g *splitGuard) run(ctx context.Context) error {
	for backoff := wait.NewBackoff(firstSplitCheck, maxSplitCheck); backoff.Sleep(ctx); {
		if err := g.check(ctx); err != nil {
			return err
		}
	}
	return nil
}

// alone compares the directory too, because a node that is catching up can replay the time in
// which an earlier disk with its ID was the only voter.
func (g *splitGuard) alone() bool {
	voters := g.voters.all()
	return len(voters) == 1 && voters[0].ID == g.own.ID && (voters[0].DirectoryID == g.own.DirectoryID || voters[0].DirectoryID == protocol.ZeroUUID)
}

// check asks each bootstrap server once. One that does not respond proves nothing.
func (g *splitGuard) check(ctx context.Context) error {
	if !g.alone() {
		return nil
	}
	version := g.voters.version()
	ctx, cancel := context.WithTimeout(ctx, requestTimeout(g.Node))
	defer cancel()
	checks, ctx := errgroup.WithContext(ctx)
	var recording sync.Mutex
	for _, addr := range g.Config.Quorum.Bootstrap {
		checks.Go(func() error {
			other := g.describe(ctx, addr)
			if other == nil || !g.alone() || g.voters.version() != version {
				return nil
			}
			if !g.isNewDisk && slices.ContainsFunc(other.CurrentVoters, g.isOwn) {
				return nil
			}
			recording.Lock()
			defer recording.Unlock()
			recorded := sidefile.Split.Replace(g.Metadata.FS, g.Metadata.Dir, []byte(addr+"\n"))
			return errors.Join(recorded, fmt.Errorf("node %d is the only voter of its quorum, but bootstrap server %s belongs to another quorum of cluster %s, led by node %d. "+
				"Serving would split the cluster. Only one node may be formatted with --standalone: to join the other quorum, "+
				"format empty directories for this node with --no-initial-controllers (docs/reference/quorum.md#when-a-node-refuses-to-start). "+
				"If both were recovered from one cluster, klamm storage reset-metadata keeps this node's replicas",
				g.Config.Node.ID, addr, g.ClusterID, other.LeaderID))
		})
	}
	return checks.Wait()
}

// checkRecorded upholds the verdict of an earlier start until the other quorum is known to be
// gone: that quorum may have stopped for the same reason. It runs while the listener serves.
func (g *splitGuard) checkRecorded(ctx context.Context) error {
	data, err := sidefile.Split.Read(g.Metadata.FS, g.Metadata.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	addr := strings.TrimSpace(string(data))
	attempt, cancel := context.WithTimeout(ctx, requestTimeout(g.Node))
	defer cancel()
	for g.alone() && slices.Contains(g.Config.Quorum.Bootstrap, addr) && !g.hasNoOtherQuorum(attempt, addr) {
		if !wait.Sleep(attempt, firstSplitCheck) {
			return cmp.Or(ctx.Err(), fmt.Errorf("an earlier start found bootstrap server %s in another quorum of cluster %s, and nothing shows that this has changed. "+
				"Serving would split the cluster. Format empty directories for one of the two nodes with --no-initial-controllers, and start it; "+
				"if the other quorum is gone, delete %s (docs/reference/quorum.md#when-a-node-refuses-to-start)", addr, g.ClusterID, sidefile.Split.Path(g.Metadata.Dir)))
		}
	}
	return sidefile.Split.RemoveUnsynced(g.Metadata.FS, g.Metadata.Dir) // if it comes back, the next start checks again
}

// hasNoOtherQuorum reports whether the controller at addr responds, and has no metadata of
// this cluster that lacks this node.
func (g *splitGuard) hasNoOtherQuorum(ctx context.Context, addr string) bool {
	conn, err := g.connect(ctx, protocol.NoNode, addr)
	if err != nil {
		return false
	}
	defer conn.Close()
	resp, err := host.DescribeControllers().RequestWith(ctx, conn)
	if err != nil || resp.ErrorCode != 0 {
		return false
	}
	if resp.ClusterID != g.ClusterID || len(resp.Brokers) == 0 {
		return true
	}
	// If this node has no metadata, the other node knows its ID from an earlier disk.
	return g.Metadata.Log.LEO() > 0 &&
		slices.ContainsFunc(resp.Brokers, func(b kmsg.DescribeClusterResponseBroker) bool { return protocol.NodeID(b.NodeID) == g.Config.Node.ID })
}

func (g *splitGuard) isOwn(v kmsg.DescribeQuorumResponseTopicPartitionReplicaState) bool {
	return protocol.NodeID(v.ReplicaID) == g.Config.Node.ID &&
		(v.ReplicaDirectoryID == g.Dirs[0].ID() || (v.ReplicaDirectoryID == protocol.ZeroUUID && g.voters.version() == 0))
}

// describe returns the quorum of the controller at addr, or nil if that controller does
// not respond, is in another cluster or has no leader.
func (g *splitGuard) describe(ctx context.Context, addr string) *kmsg.DescribeQuorumResponseTopicPartition {
	conn, err := g.connect(ctx, protocol.NoNode, addr)
	if err != nil {
		return nil
	}
	defer conn.Close()
	resp, err := host.DescribeControllers().RequestWith(ctx, conn)
	if err != nil || resp.ClusterID != g.ClusterID {
		return nil
	}
	if quorum := describeQuorum(ctx, conn); quorum != nil {
		return quorum
	}
	i := slices.IndexFunc(resp.Brokers, func(b kmsg.DescribeClusterResponseBroker) bool { return b.NodeID == resp.ControllerID })
	if i < 0 {
		return nil
	}
	leader, err := g.connect(ctx, protocol.NodeID(resp.ControllerID), protocol.JoinAddress(resp.Brokers[i].Host, resp.Brokers[i].Port))
	if err != nil {
		return nil
	}
	defer leader.Close()
	return describeQuorum(ctx, leader)
}

// describeQuorum returns nil unless the peer is the active controller.
func describeQuorum(ctx context.Context, conn kmsg.Requestor) *kmsg.DescribeQuorumResponseTopicPartition {
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: protocol.MetadataTopic, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	resp, err := req.RequestWith(ctx, conn)
	if err != nil || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 || resp.Topics[0].Partitions[0].ErrorCode != 0 {
		return nil
	}
	return &resp.Topics[0].Partitions[0]
}
