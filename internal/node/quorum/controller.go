package quorum

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/controller"
	"github.com/klamm/klamm/controller/decide"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/metadata/follower"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/replay"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
	"github.com/klamm/klamm/protocol/probe"
	"github.com/klamm/klamm/protocol/server"
	"github.com/klamm/klamm/raftlog"
)

// controllerRole is the Member of a node with the controller role. It may or may not be a voter.
type controllerRole struct {
	*host.Node
	own          raftlog.Voter // without an endpoint
	local        string        // where this process reaches its own controller listener
	registration *kmsg.ControllerRegistrationRequest
	bootstrap    []record.Record
	voters       *voterSet
	connect      host.Connect // for requests about the metadata log and its voters
	guard        *splitGuard
	managed      *selfManaged // nil without klamm.quorum.controllers

	engine     *raftlog.Engine
	controller *controller.Controller
	follower   *follower.Follower // fetches the log while Raft does not deliver it
	caughtUp   atomic.Bool        // the image has everything that was committed before the start
	leaderSeen time.Time          // when Raft last had a leader; belongs to the follower's goroutine
}

func openController(ctx context.Context, n *host.Node) (Member, error) {
	meta := n.Metadata
	snapshots, err := snapshot.OpenStore(meta.FS, meta.Dir, n.Log)
	if err != nil {
		return nil, fmt.Errorf("open snapshots: %w", err)
	}
	header, bootstrap, _, err := snapshot.ReadBootstrap(meta.FS, meta.Dir)
	if err != nil {
		return nil, err
	}
	// An earlier release joins without removing the founding mark, so the log must be empty too.
	if FormattedToJoin(header.KRaft) && meta.Log.LEO() == 0 {
		if err := sidefile.DiscardUnusedRaftStore(meta.FS, meta.Dir); err != nil {
			return nil, err
		}
	}

	c := &controllerRole{
		Node: n, bootstrap: bootstrap, local: n.Config.Listeners.Controller[0].Address(),
		own: raftlog.Voter{ID: n.Config.Node.ID, DirectoryID: n.Dirs[0].ID()},
	}
	if c.voters, err = newVoterSet(n, header.KRaft); err != nil {
		return nil, err
	}
	if err := c.checkPeersAdmitted(); err != nil {
		return nil, err
	}
	if c.registration, err = c.newRegistration(); err != nil {
		return nil, err
	}
	c.connect = c.Connector(clientConfig(n))
	c.follower = c.newFollower()
	if c.managed, err = c.newSelfManaged(); err != nil {
		return nil, err
	}
	if c.guard, err = c.openSplitGuard(ctx); err != nil {
		return nil, err
	}
	isRecovered, err := sidefile.Recovered.Exists(meta.FS, meta.Dir)
	if err != nil {
		return nil, err
	}
	if c.engine, err = c.openRaft(syncingSnapshots{snapshots, meta.Log}); err != nil {
		return nil, fmt.Errorf("open raft: %w", err)
	}
	c.leaderSeen = time.Now()

	cfg := c.controllerConfig()
	cfg.Bootstrap, cfg.Registration = bootstrap, c.registration
	if isRecovered {
		// If a crash brings the mark back, the controller only repeats its work.
		cfg.Recovered = func() error { return sidefile.Recovered.RemoveUnsynced(meta.FS, meta.Dir) }
	}
	cfg.Voters = &controller.Voters{
		Quorum: meta.Replayer.Quorum, Members: c.engine, Listener: n.Config.Listeners.Controller[0].Name, Supports: c.kraftVersions,
	}
	if header.KRaft.Version == 0 {
		cfg.Voters.Static = c.voters.initial
	}
	c.controller = controller.New(cfg, c.engine, meta.Replayer, n.Log)
	return c, nil
}

// Start starts Raft, the controller and its listeners.
func (c *controllerRole) Start(ctx context.Context, stage *host.Stage) error {
	replayer := c.Metadata.Replayer
	replayer.Subscribe(c.controller)
	replayer.Subscribe(catchUpWatcher{c})
	stage.Run("metadata follower", c.follower.Run)
	stage.Run("leader of the observer", c.reportFetchedLeader)
	stage.Run("raft", func(ctx context.Context) error {
		if err := c.guard.checkRecorded(ctx); err != nil {
			return err
		}
		err := c.engine.Run(ctx)
		if errors.Is(err, raftlog.ErrMustJoin) {
			return c.prepareToJoin(err)
		}
		return err
	})
	stage.Run("metadata log", c.watchMetadataDir)
	stage.Run("controller", c.controller.Run)
	stage.Run("registration", (&registrar{c, make(chan struct{}, 1), make(chan struct{}, 1)}).run)
	stage.Run("own vote", c.newVoterRecord().run)
	stage.Run("voter locator", (&locator{controllerRole: c}).run)
	stage.Run("split quorum check", c.guard.run)
	stage.Run("snapshots", func(ctx context.Context) error {
		return replayer.RunSnapshots(ctx, snapshotPace(c.Node, func(ctx context.Context) error {
			if member, known := c.engine.IsMember(); known && !member {
				return replayer.WriteSnapshot(ctx)
			}
			return c.engine.TakeSnapshot(ctx)
		}))
	})
	for _, listener := range c.Config.Listeners.Controller {
		if err := c.serve(ctx, stage, listener); err != nil {
			return err
		}
	}
	return nil
}

// handoverTime lets the broker of a combined node ask for its controlled shutdown, which it skips once the member has failed.
const handoverTime = time.Second

// watchMetadataDir returns the error of the metadata log's directory once it fails. The next append would end the node
// too, but a voter that waits for a snapshot appends nothing, and Raft would offer it that snapshot forever.
func (c *controllerRole) watchMetadataDir(ctx context.Context) error {
	if wait.Receive(ctx, c.Dirs[0].Failed()) && wait.Sleep(ctx, handoverTime) {
		return c.Dirs[0].Err()
	}
	return nil
}

// Leader comes from Raft, or from the follower while this node is not a voter.
func (c *controllerRole) Leader() (protocol.NodeID, <-chan struct{}) {
	l, changed := c.engine.Leadership()
	return l.Leader, changed
}

func (c *controllerRole) Epoch() protocol.ControllerEpoch {
	l, _ := c.engine.Leadership()
	return l.Epoch
}

// Controllers returns none, because Raft reports a new leader at once.
func (c *controllerRole) Controllers() []protocol.NodeID { return nil }

func (c *controllerRole) Resign() { c.engine.Resign() }

func (c *controllerRole) PollWrites() int { return c.engine.PollWrites() }

func (c *controllerRole) Obstacle() error {
	if FormattedToJoin(c.voters.formatted) && c.Metadata.Replayer.Image().Offset() < 0 {
		return errNothingToJoin
	}
	return c.engine.Obstacle()
}

var errNothingToJoin = errors.New("this controller has no metadata and only joins an existing quorum, but it finds no active controller. " +
	"Start the other controllers, mount their volumes, and check that all have one cluster ID; if a majority has lost its disks, run klamm metadata recover (docs/operate/runbook.md#a-lost-quorum). " +
	"For a new cluster, remove klamm.quorum.founded.file and this node's directories")

func (c *controllerRole) MissingVote() error {
	if c.managed == nil {
		return nil
	}
	return c.managed.missingVote()
}

func (c *controllerRole) Close() error {
	if err := c.engine.Close(); err != nil {
		return fmt.Errorf("close raft: %w", err)
	}
	return nil
}

// prepareToJoin turns the empty directory of a static voter into one that joins the quorum at
// its next start. The configuration can stay as it is, which a StatefulSet needs.
func (c *controllerRole) prepareToJoin(cause error) error {
	if err := snapshot.WriteBootstrap(c.Metadata.FS, c.Metadata.Dir, time.Now().UnixMilli(), snapshot.Quorum{Version: 1}, c.bootstrap); err != nil {
		return errors.Join(cause, err)
	}
	if c.managed != nil {
		return fmt.Errorf("%w. It joins the quorum at its next start: restart it", cause)
	}
	return fmt.Errorf("%w. It joins as an observer at its next start: restart it, and then run klamm cluster quorum replace %d", cause, c.Config.Node.ID)
}

// checkPeersAdmitted refuses a configuration with which the voters would deny each other. Their
// ACLs cannot help, because those are loaded only once there is a quorum.
func (c *controllerRole) checkPeersAdmitted() error {
	cfg, listener := c.Config.Authorization, c.Config.Listeners.Controller[0]
	authorizer := auth.Authorizer{SuperUsers: cfg.SuperUsers}
	if !cfg.Enabled || len(c.voters.all()) < 2 || listener.Protocol != "PLAINTEXT" || authorizer.IsSuperUser(server.Anonymous) {
		return nil
	}
	return fmt.Errorf("%s: authorizer.class.name is set and the controllers connect to listener %s as %[3]s, so they would deny each other. "+
		"Add %[3]s to super.users on every node, or secure the listener (docs/operate/security.md#secure-a-cluster-without-downtime)", c.Config.File, listener.Name, server.Anonymous)
}

func (c *controllerRole) openRaft(snapshots raftlog.SnapshotStore) (*raftlog.Engine, error) {
	initial, err := c.prepareRaft()
	if err != nil {
		return nil, err
	}
	return raftlog.Open(raftlog.Config{
		Dir:             c.Metadata.Dir,
		FS:              c.Metadata.FS,
		OpenStore:       c.Simulated.OpenRaftStore,
		TrailingEntries: c.Simulated.TrailingEntries,
		NodeID:          c.Config.Node.ID,
		DirectoryID:     c.Dirs[0].ID(),
		ClusterID:       c.ClusterID,
		Voters:          initial,
		LogVoters:       c.voters.logVoters,
		ElectionTimeout: c.Config.Quorum.ElectionTimeout,
		FetchTimeout:    c.Config.Quorum.FetchTimeout,
		Inherited:       c.Metadata.Replayer.Inherit,
		StateMachine:    c.Metadata.Replayer,
		Snapshots:       snapshots,
		FirstEntry: func(epoch protocol.ControllerEpoch) []byte {
			return controller.FirstEntry(c.Config.Node.ID, c.voters.ids(), c.voters.first)(epoch)
		},
		Dial:   c.StreamDialer(client.Config{ClientID: raftClientID(c.Node)}),
		Probe:  c.NewDialer().Probe,
		Verify: replay.VerifyEntry,
		Logger: c.RequestLog,

		FastFailureDetection: c.Config.Controller.FastFailureDetection,
		SilenceTimeout:       c.silenceTimeout(),
		StoreTimeout:         c.storeTimeout(),
	})
}

// storeTimeout is the time after which a hanging Raft write ends the node, or 0 for the short default. With fast
// failure detection the controller resigns and the broker hands over its partitions, so a slow disk need not end the node.
func (c *controllerRole) storeTimeout() time.Duration {
	if c.DetectsEarly() {
		return 5 * time.Minute
	}
	return 0
}

// silenceTimeout is the time after which the voters replace a silent leader, or 0.
func (c *controllerRole) silenceTimeout() time.Duration {
	if !c.DetectsEarly("controller.quorum.fetch.timeout.ms", "controller.quorum.election.timeout.ms") {
		return 0
	}
	return 1500 * time.Millisecond // a pause of a second, and two retransmissions
}

func (c *controllerRole) controllerConfig() controller.Config {
	var prober probe.Dial
	if c.Config.Controller.FastFailureDetection {
		prober = c.NewDialer().Probe
	}
	return controller.Config{
		Env: decide.Env{
			ClusterID:         c.ClusterID,
			NodeID:            c.Config.Node.ID,
			KRaftVersion:      c.voters.version(),
			Static:            c.Static,
			NumPartitions:     c.Config.Topics.NumPartitions,
			ReplicationFactor: c.Config.Topics.ReplicationFactor,
			Tokens:            c.Config.Tokens,
			DeleteTopics:      c.Config.Topics.Delete,
			Authorizer:        c.Config.Authorization.Enabled,
		},
		SessionTimeout:     c.Config.Controller.SessionTimeout,
		MaxIdle:            c.Config.Metadata.IdleInterval,
		RebalanceInterval:  c.Config.Controller.RebalanceInterval,
		UncleanInterval:    c.Config.Controller.UncleanInterval,
		SlowEventThreshold: max(c.Config.Controller.SlowEventThreshold, time.Nanosecond),
		Probe:              prober,
		EarlyFencing:       c.FencesEarly(),
		InterBroker:        c.Config.Listeners.InterBroker,
	}
}
