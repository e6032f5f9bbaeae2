package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/api"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/controller"
	controllerapi "github.com/klamm/klamm/controller/api"
	"github.com/klamm/klamm/controller/decide"
	"github.com/klamm/klamm/metadata/follower"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/replay"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/probe"
	"github.com/klamm/klamm/protocol/server"
	"github.com/klamm/klamm/raftlog"
	"github.com/klamm/klamm/storage/vfs"
)

// quorum is the controller half as the broker half sees it.
type quorum struct {
	engine     *raftlog.Engine
	controller *controller.Controller
	voters     *voterSet
	own        raftlog.Voter // id and directory
	local      string        // where this process reaches its own controller listener
	advertised []kmsg.ControllerRegistrationRequestListener
	told       *follower.Follower // brings the log while Raft does not
	fed        time.Time          // when Raft had a leader last; the follower's goroutine's
}

// Leader is the active controller, for controllerclient: known from Raft, or as an
// observer knows it.
func (q *quorum) Leader() (protocol.NodeID, <-chan struct{}) {
	l, changed := q.engine.Leadership()
	return l.Leader, changed
}

// Address returns where this node reaches a controller. For itself that is the bound
// address, because a port mapping often cannot be reached from behind it.
func (q *quorum) Address(id protocol.NodeID) (string, bool) {
	if id == q.own.ID {
		return q.local, true
	}
	return q.voterAddress(id)
}

// voterAddress returns where other nodes reach a controller.
func (q *quorum) voterAddress(id protocol.NodeID) (string, bool) {
	for _, v := range q.voters.all() {
		if v.ID == id {
			return v.Endpoint, true
		}
	}
	return q.told.Address(id)
}

// Controllers are none besides the leader, of whom Raft tells at once.
func (q *quorum) Controllers() []protocol.NodeID { return nil }

func (q *quorum) close() error {
	if err := q.engine.Close(); err != nil {
		return fmt.Errorf("close raft: %w", err)
	}
	return nil
}

// startController starts Raft, the controller's loop and its listener in the
// stage.
func (n *node) startController(ctx context.Context, below *stage, meta *metadata) (*quorum, error) {
	snapshots, err := snapshot.OpenStore(vfs.OS(), meta.dir, n.log)
	if err != nil {
		return nil, fmt.Errorf("open snapshots: %w", err)
	}
	header, bootstrap, _, err := snapshot.ReadBootstrap(vfs.OS(), meta.dir)
	if err != nil {
		return nil, err
	}
	// An earlier release joins without removing the founding mark, so the log must be empty too.
	if formattedToJoin(header.KRaft) && meta.log.LEO() == 0 {
		if err := raftlog.DiscardEmptyStore(meta.dir); err != nil {
			return nil, err
		}
	}
	voters, err := n.voters(meta, header.KRaft)
	if err != nil {
		return nil, err
	}
	if err := n.checkPeersAdmitted(len(voters.all())); err != nil {
		return nil, err
	}
	registration, err := n.controllerRegistration(voters)
	if err != nil {
		return nil, err
	}
	guard := &splitGuard{n: n, dir: meta.dir, voters: voters, connect: n.quorumConnector()}
	if err := guard.check(ctx); err != nil {
		return nil, err
	}
	engine, err := n.openRaft(meta, voters, snapshots)
	if err != nil {
		return nil, fmt.Errorf("open raft: %w", err)
	}
	q := &quorum{
		engine: engine, voters: voters, fed: time.Now(),
		local: n.cfg.Listeners.Controller[0].Address(), advertised: registration.Listeners,
		own: raftlog.Voter{ID: n.cfg.Node.ID, DirectoryID: n.dirs[0].ID()},
	}
	cfg := n.controllerConfig(voters)
	cfg.Bootstrap, cfg.Registration = bootstrap, registration
	cfg.Voters = &controller.Voters{
		Quorum: meta.replayer.Quorum, Members: engine, Listener: n.cfg.Listeners.Controller[0].Name, Supports: n.kraftVersions,
	}
	if header.KRaft.Version == 0 {
		cfg.Voters.Static = voters.initial
	}
	q.controller = controller.New(cfg, engine, meta.replayer, n.log)
	n.gauges.quorum.Store(q)
	meta.replayer.Subscribe(q.controller)
	meta.replayer.Subscribe(aclLoader{q, registration.IncarnationID, n.authorization.markLoaded})

	n.startObserver(below, meta, q)
	below.run("raft", func(ctx context.Context) error {
		if err := guard.checkRecorded(ctx); err != nil {
			return err
		}
		err := engine.Run(ctx)
		if errors.Is(err, raftlog.ErrMustJoin) {
			return n.prepareToJoin(meta, bootstrap, err)
		}
		return err
	})
	below.run("controller", q.controller.Run)
	below.run("registration", (&registrar{n: n, q: q, req: registration, meta: meta, news: make(chan struct{}, 1)}).run)
	below.run("own vote", n.newOwnVote(q, meta, registration).run)
	below.run("voter locator", n.newLocator(q).run)
	below.run("split quorum check", guard.run)
	below.run("snapshots", func(ctx context.Context) error {
		return meta.replayer.RunSnapshots(ctx, n.snapshotPace(func(ctx context.Context) error {
			if member, known := engine.IsMember(); known && !member {
				return meta.replayer.WriteSnapshot(ctx)
			}
			return engine.TakeSnapshot(ctx)
		}))
	})
	for _, listener := range n.cfg.Listeners.Controller {
		if err := n.serveController(ctx, below, listener, q, meta); err != nil {
			return nil, err
		}
	}
	return q, nil
}

// formattedToJoin reports whether a bootstrap checkpoint is that of --no-initial-controllers.
func formattedToJoin(q snapshot.Quorum) bool { return q.Version > 0 && q.Voters == nil }

// prepareToJoin turns the empty directory of a static voter into one that joins the quorum at
// its next start. The configuration can stay as it is, which a StatefulSet needs.
func (n *node) prepareToJoin(meta *metadata, bootstrap []record.Record, cause error) error {
	if err := snapshot.WriteBootstrap(vfs.OS(), meta.dir, time.Now().UnixMilli(), snapshot.Quorum{Version: 1}, bootstrap); err != nil {
		return errors.Join(cause, err)
	}
	return fmt.Errorf("%w. It joins as an observer at its next start: restart it, and then run klamm quorum replace %d", cause, n.cfg.Node.ID)
}

func (n *node) openRaft(meta *metadata, voters *voterSet, snapshots raftlog.SnapshotStore) (*raftlog.Engine, error) {
	return raftlog.Open(raftlog.Config{
		Dir:             meta.dir,
		NodeID:          n.cfg.Node.ID,
		DirectoryID:     n.dirs[0].ID(),
		ClusterID:       n.cluster,
		Voters:          voters.initial,
		LogVoters:       voters.logVoters,
		ElectionTimeout: n.cfg.Quorum.ElectionTimeout,
		FetchTimeout:    n.cfg.Quorum.FetchTimeout,
		Inherited:       meta.replayer.Inherit,
		StateMachine:    meta.replayer,
		Snapshots:       snapshots,
		FirstEntry: func(epoch protocol.ControllerEpoch) []byte {
			return controller.FirstEntry(n.cfg.Node.ID, voters.ids(), voters.first)(epoch)
		},
		Dial:   n.raftDialer(),
		Probe:  n.newDialer().Probe,
		Verify: replay.VerifyEntry,
		Logger: n.asked,

		FastFailureDetection: n.cfg.Controller.FastFailureDetection,
		SilenceTimeout:       n.quorumSilenceTimeout(),
	})
}

func (n *node) controllerConfig(voters *voterSet) controller.Config {
	var prober probe.Dial
	if n.cfg.Controller.FastFailureDetection {
		prober = n.newDialer().Probe
	}
	return controller.Config{
		Env: decide.Env{
			ClusterID:         n.cluster,
			NodeID:            n.cfg.Node.ID,
			KRaftVersion:      voters.version(),
			Static:            config.FromMap(n.cfg.Static),
			NumPartitions:     n.cfg.Topics.NumPartitions,
			ReplicationFactor: n.cfg.Topics.ReplicationFactor,
			Tokens:            n.cfg.Tokens,
			DeleteTopics:      n.cfg.Topics.Delete,
			Authorizer:        n.cfg.Authorization.Enabled,
		},
		SessionTimeout:     n.cfg.Controller.SessionTimeout,
		MaxIdle:            n.cfg.Metadata.IdleInterval,
		RebalanceInterval:  n.cfg.Controller.RebalanceInterval,
		UncleanInterval:    n.cfg.Controller.UncleanInterval,
		SlowEventThreshold: max(n.cfg.Controller.SlowEventThreshold, time.Nanosecond),
		Probe:              prober,
		EarlyFencing:       n.fencesEarly(),
		InterBroker:        n.cfg.Listeners.InterBroker,
	}
}

func (n *node) serveController(ctx context.Context, below *stage, listener config.Listener, q *quorum, meta *metadata) error {
	env := api.Env{
		Kind:       protocol.ControllerListener,
		ClusterID:  n.cluster,
		NodeID:     n.cfg.Node.ID,
		Authorizer: n.cfg.Authorization.Enabled,
		Image:      meta.replayer.Image,
		Controller: func() protocol.NodeID {
			leader, _ := q.Leader()
			return leader
		},
		KRaftVersion: meta.kraftVersion,
		Static:       config.FromMap(n.cfg.Static),
		Loggers:      api.Loggers{NodeID: n.cfg.Node.ID, Level: n.opts.logLevel(), Log: n.asked},
	}
	log := &controllerapi.MetadataLog{
		ClusterID: n.cluster, Log: meta.log, FS: vfs.OS(), Dir: meta.dir,
		Leadership: q.engine.Leadership, Grown: meta.replayer.Grown, Endpoint: q.endpointOn(listener.Name, meta),
	}
	wrap := func(apis []server.API) []server.API { return n.wrapAPIs(protocol.ControllerListener, apis) }
	apis := append(controllerapi.APIs(controllerapi.Config{Controller: q.controller, Metadata: log, Listener: n.cfg.Listeners.Controller[0].Name, Loggers: env.Loggers, Quotas: n.quotas, Wrap: wrap, Log: n.asked}),
		wrap(append(server.SASLAPIs(), api.ApiVersions(env), n.withVolumeProblems(api.DescribeCluster(env)), api.DescribeACLs(env), api.DescribeConfigs(env)))...)
	cfg := n.serverConfig(listener, protocol.ControllerListener)
	cfg.Security = n.security.ControllerListener(listener)
	cfg.Preface = []byte(raftlog.Preface)
	cfg.Handover = q.engine.Accept
	srv, err := server.New(cfg, apis, n.asked)
	if err != nil {
		return fmt.Errorf("listener %s: %w", listener, err)
	}
	ln, err := n.listen(ctx, listener)
	if err != nil {
		return err
	}
	below.run("listener "+listener.Name, func(ctx context.Context) error { return srv.Serve(ctx, ln) })
	return nil
}
