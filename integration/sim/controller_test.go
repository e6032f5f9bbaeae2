package sim

import (
	"context"
	"sync"
	"time"

	"github.com/klamm/klamm/api"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/controller"
	controllerapi "github.com/klamm/klamm/controller/api"
	"github.com/klamm/klamm/controller/decide"
	"github.com/klamm/klamm/metadata/follower"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
	"github.com/klamm/klamm/raftlog/memlog"
)

// A real node's quorum member runs raftlog, which has its own clock, store and sockets. These
// functions put the controller and the metadata follower on raftlog/memlog instead.

func (l *life) openController() error {
	n, meta := l.n, l.host.Metadata
	snapshots, err := snapshot.OpenStore(l.disk, metadataDir, n.w.log)
	if err != nil {
		return err
	}
	_, bootstrap, _, err := snapshot.ReadBootstrap(l.disk, metadataDir)
	if err != nil {
		return err
	}
	var ids []protocol.NodeID
	for _, c := range n.w.controllers() {
		ids = append(ids, c.id)
	}
	l.member = memlog.NewMember(memlog.Config{
		NodeID: n.id, StateMachine: &machine{Replayer: meta.Replayer, n: n}, Snapshots: snapshots,
		FirstEntry: controller.FirstEntry(n.id, ids, nil), Disk: n.raft,
	}, len(ids))
	rng := l.rand()
	var newID sync.Mutex
	cfg := controller.Config{
		Env: decide.Env{
			ClusterID: n.w.clusterID, NodeID: n.id, Static: config.FromMap(nil), NumPartitions: 1, ReplicationFactor: 3, DeleteTopics: true,
			NewID: func() (id protocol.UUID) {
				newID.Lock()
				defer newID.Unlock()
				for i := range id {
					id[i] = byte(rng.Uint32())
				}
				return id
			},
			Rand: l.rand(),
		},
		SessionTimeout: n.w.mix.sessionTimeout(), MaxIdle: 2 * time.Second, RebalanceInterval: 20 * time.Second,
		InterBroker: "PLAINTEXT", Bootstrap: bootstrap, EarlyFencing: n.w.mix.earlyFencing,
	}
	if n.w.mix.evidence {
		cfg.Probe = func(ctx context.Context, addr string) error {
			c, err := n.w.net.dial(ctx, n, addr)
			if err == nil {
				_ = c.Close()
			}
			return err
		}
	}
	log := proposals{l.member, n.w}
	ctl := controller.New(cfg, log, meta.Replayer, n.w.log)
	meta.Replayer.Subscribe(ctl)
	served := &controllerapi.MetadataLog{
		ClusterID: n.w.clusterID, Log: meta.Log, FS: l.disk, Dir: metadataDir,
		Leadership: l.member.Leadership, Grown: meta.Replayer.Grown, Endpoint: n.w.controllerEndpoint,
	}
	l.serveAll(protocol.ControllerListener, controllerapi.APIs(controllerapi.Config{
		Controller: ctl, Metadata: served, Loggers: api.Loggers{NodeID: n.id, Log: n.w.log}, Log: n.w.log,
	}))
	l.serveAll(protocol.ControllerListener, []server.API{api.ApiVersions(api.Env{Kind: protocol.ControllerListener, Image: meta.Replayer.Image})})
	l.run("raft", l.member.Run)
	l.run("controller", ctl.Run)
	return nil
}

// proposals wakes the driver when something is proposed.
type proposals struct {
	*memlog.Member
	w *world
}

func (p proposals) Propose(ctx context.Context, epoch protocol.ControllerEpoch, data []byte) (int64, error) {
	p.w.ring()
	return p.Member.Propose(ctx, epoch, data)
}

func (w *world) controllerEndpoint(id protocol.NodeID) (string, uint16, bool) {
	if id < 1 || int(id) > len(w.nodes) || !w.node(id).controller {
		return "", 0, false
	}
	host, port := address(id, protocol.ControllerListener)
	return host, port, true
}

func (l *life) openFollower() error {
	n := l.n
	if err := snapshot.RemoveUnfinished(l.disk, metadataDir); err != nil {
		return err
	}
	voters := make(map[protocol.NodeID]string)
	for _, c := range n.w.controllers() {
		voters[c.id] = hostPort(c.id, protocol.ControllerListener)
	}
	l.follower = follower.New(follower.Config{
		NodeID: n.id, DirectoryID: l.host.Dirs[0].ID(), ClusterID: n.w.clusterID, Voters: voters,
		Dial: func(ctx context.Context, addr string) (follower.Conn, error) {
			c, err := n.w.net.dial(ctx, n, addr)
			if err != nil {
				return nil, err
			}
			return c, nil
		},
		Replica: l.host.Metadata.History, History: l.host.Metadata.History, FS: l.disk, Dir: metadataDir, Epoch: n.known,
		Learned: func(_ protocol.NodeID, epoch protocol.ControllerEpoch) error {
			n.known = max(n.known, epoch)
			return nil
		},
		MaxWait: fetchWait,
	}, n.w.log)
	l.run("follower", l.follower.Run)
	return nil
}
