package node

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/api"
	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
	"github.com/klamm/klamm/protocol/probe"
	"github.com/klamm/klamm/protocol/server"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// The store watches the space of the log directories. This file does so for a metadata directory
// that is none of them, and carries a controller's findings to admin clients through a broker,
// because clients often cannot reach a controller listener.

const (
	volumeInterval = time.Second
	// controllerReportTimeout bounds a broker's question to one controller.
	controllerReportTimeout = 2 * time.Second
)

// volume is the space of a file system, in bytes.
type volume struct{ total, free int64 }

func (v *volume) isAlmostFull() bool { return !storage.HasSpace(v.total, v.free) }

// watchMetadataVolume keeps n.metadataVolume up to date, unless the store watches that directory.
func (n *node) watchMetadataVolume(ctx context.Context) error {
	if n.cfg.Node.IsBroker && slices.Contains(n.cfg.Dirs.Log, n.cfg.Dirs.Metadata) {
		<-ctx.Done()
		return nil
	}
	for {
		// The ballast logs a volume that cannot be asked.
		if total, free, err := vfs.Space(vfs.OS(), n.cfg.Dirs.Metadata); err == nil && total > 0 {
			n.metadataVolume.Store(&volume{total, free})
		}
		if !probe.Pause(ctx, volumeInterval) {
			return nil
		}
	}
}

func (n *node) metadataVolumeProblems() []problem.Problem {
	v := n.metadataVolume.Load()
	if v == nil || !v.isAlmostFull() && v.free >= v.total/8 {
		return nil
	}
	kind, state := problem.DiskShort, "short of space"
	if v.isAlmostFull() {
		kind, state = problem.DiskFull, "almost full"
	}
	return []problem.Problem{problem.New(kind, "metadata directory %s of node %d is %s, with %d of %d bytes free; free space or enlarge the volume, because the node stops if it cannot write metadata",
		n.cfg.Dirs.Metadata, n.cfg.Node.ID, state, v.free, v.total).OnNode(int32(n.cfg.Node.ID))}
}

// withVolumeProblems makes a controller's DescribeCluster report its volume to a broker that asks.
func (n *node) withVolumeProblems(describeCluster server.API) server.API {
	describe := describeCluster.Handle
	describeCluster.Handle = func(ctx context.Context, req *server.Request) server.Answer {
		_, asked := problem.Asked(&req.Body.(*kmsg.DescribeClusterRequest).UnknownTags)
		answer := describe(ctx, req)
		if asked && req.Allows(kmsg.ACLOperationClusterAction, kmsg.ACLResourceTypeCluster, auth.ClusterName) {
			report := problem.Report{Broker: int32(n.cfg.Node.ID), Problems: n.metadataVolumeProblems()}
			report.Attach(&answer.Response.(*kmsg.DescribeClusterResponse).UnknownTags)
		}
		return answer
	}
	return describeCluster
}

// controllerProblems asks those of the given controllers that are registered.
func (h *brokerHalf) controllerProblems(ctx context.Context, ids []int32) []problem.Problem {
	ctx, cancel := context.WithTimeout(ctx, controllerReportTimeout)
	defer cancel()
	registered := slices.Collect(h.meta.replayer.Image().Controllers())
	found := make([][]problem.Problem, len(registered))
	var group sync.WaitGroup
	for i, c := range registered {
		endpoint, _ := api.Endpoint(c.Endpoints, h.n.controllerListener())
		addr, ok := h.controllers.Address(c.ID)
		if !ok {
			addr = net.JoinHostPort(endpoint.Host, strconv.Itoa(int(endpoint.Port)))
		}
		if slices.Contains(ids, int32(c.ID)) {
			group.Go(func() {
				var err error
				if found[i], err = h.askController(ctx, c.ID, addr); err != nil {
					found[i] = []problem.Problem{problem.New(problem.NotChecked, "the disk of controller %d: broker %d cannot ask it: %v", c.ID, h.n.cfg.Node.ID, err).OnNode(int32(c.ID))}
				}
			})
		}
	}
	group.Wait()
	return slices.Concat(found...)
}

// askController returns no problems for Kafka's controllers and those of earlier releases.
func (h *brokerHalf) askController(ctx context.Context, id protocol.NodeID, addr string) ([]problem.Problem, error) {
	connect := h.n.connector(h.n.controllerListener(), client.Config{ClientID: fmt.Sprintf("broker-%d", h.n.cfg.Node.ID)})
	conn, err := connect(ctx, id, addr)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	req := describeControllersRequest()
	problem.Ask(&req.UnknownTags, problem.Question{})
	resp, err := req.RequestWith(ctx, conn)
	if err != nil {
		return nil, err
	}
	if code := protocol.Error(resp.ErrorCode); code != protocol.None {
		return nil, code
	}
	report, err := problem.Read(&resp.UnknownTags)
	if report == nil {
		return nil, err
	}
	return report.Problems, nil
}
