package node

import (
	"context"
	"errors"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker"
	"github.com/klamm/klamm/broker/role"
	"github.com/klamm/klamm/cmd/internal/nodedirs"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/system"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/internal/node/quorum"
	"github.com/klamm/klamm/metadata/replay"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/telemetry"
)

// node owns what its roles share. It implements host.Listeners.
type node struct {
	host.Node
	opts    Options
	bound   boundListeners
	ballast *storage.Ballast

	// missing are the log directories that the node used earlier, and that have disappeared without
	// a replacement.
	missing nodedirs.List
	// unlisted is set if a broker starts without a list of its directories.
	unlisted bool

	memory *server.Memory // of requests, over all listeners
	// The broker's listeners and the controller's have the same limits, but count separately.
	connections   map[protocol.ListenerKind]*server.Connections
	limits        *connectionLimits
	latencies     map[protocol.ListenerKind]*server.Latencies // nil without a metrics listener
	authorization authorization
	uses          *useReporter
	ready         chan struct{} // closed when the node has started
	// quorumStage has size 1, and receives the stage of the quorum member when it is created.
	quorumStage  chan *host.Stage
	quorumFailed atomic.Bool

	// The health checks are served during the start, and so before these exist.
	replayer atomic.Pointer[replay.Replayer]
	member   atomic.Pointer[quorum.Member]
	broker   atomic.Pointer[broker.Broker]
}

// Run runs a node until ctx ends, and returns nil after a clean shutdown. version identifies
// the build.
func Run(ctx context.Context, cfg *config.Config, version string, log zerolog.Logger) error {
	return RunWith(ctx, cfg, Options{Version: version, Log: log})
}

// RunWith is Run with options.
func RunWith(ctx context.Context, cfg *config.Config, opts Options) error {
	if err := system.CheckNode(); err != nil {
		return err
	}
	n := newNode(cfg, opts)
	return n.runWithExitLimit(func() error { return n.run(ctx) })
}

func newNode(cfg *config.Config, opts Options) *node {
	n := &node{opts: opts, ready: make(chan struct{}), quorumStage: make(chan *host.Stage, 1)}
	n.Config, n.Static, n.Budget, n.Listeners = cfg, config.FromMap(cfg.Static), opts.claimBudget(), n
	n.Log, n.RequestLog, n.LogLevel = opts.Log, telemetry.LimitRepeats(opts.Log), opts.logLevel()
	n.SkipIdleWrites = opts.SkipIdleWrites
	n.bound.byAddress = maps.Clone(opts.Bound)
	n.uses = &useReporter{n: n, changed: make(chan struct{}, 1)}
	n.authorization.loaded = make(chan struct{})
	n.CaughtUp = sync.OnceFunc(func() { close(n.authorization.loaded) })
	if cfg.Telemetry.MetricsListener != "" {
		n.Metrics = telemetry.New(opts.Version)
	}
	return n
}

// run starts the node's components, each after its dependencies, and stops them in the reverse
// order.
func (n *node) run(ctx context.Context) (err error) {
	defer n.bound.close()
	begin := time.Now()
	n.applyLimits(ctx)
	idle, err := n.openTurns()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, idle.Close()) }()
	if err := n.openDirs(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, n.closeDirs()) }()

	if err := n.loadSecurity(); err != nil {
		return err
	}
	metrics, err := n.serveMetrics(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, metrics.Stop()) }()

	if err := n.openMetadata(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, n.Metadata.Close()) }()
	if err := n.openAuthorization(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, n.authorization.audit.Load().Close()) }()

	base := host.NewStage(ctx)
	defer func() { err = errors.Join(err, base.Stop()) }()
	base.Run("ballast", n.ballast.Run)
	base.Run("metadata volume", n.WatchVolume)
	n.startQuotas(base)
	n.Metadata.Replayer.Subscribe(n.Security)
	base.Run("security", n.Security.Run)
	base.Run("check for unsupported features", n.uses.run)
	base.Run("downgrade guard", downgradeGuard{n, make(chan struct{}, 1)}.run)
	if n.Metrics != nil {
		n.registerOpenedMetrics()
	}
	return n.runWithStartupLimit(ctx, begin)
}

// runRoles runs the quorum member and the broker. The member starts first and stops last, because
// the broker needs the metadata until its controlled shutdown ends. The broker stops early if the
// metadata log fails.
func (n *node) runRoles(ctx context.Context) (err error) {
	member, err := quorum.Open(ctx, &n.Node)
	if err != nil {
		return err
	}
	n.member.Store(&member)
	below := host.NewStage(ctx)
	n.quorumStage <- below
	defer func() { err = errors.Join(err, below.Stop(), member.Close()) }()
	below.Run("connection limits", n.limits.run)
	if err := member.Start(ctx, below); err != nil {
		return err
	}

	ctx, cancel := below.Guard(ctx)
	defer cancel()
	if n.Config.Node.IsBroker {
		platform, err := n.OpenPlatform()
		if err != nil {
			return err
		}
		return role.Run(ctx, host.BrokerParams{
			Node: &n.Node, Platform: platform, Quorum: member, Lost: below.Context().Done(),
			Created: n.broker.Store, BeforeLoad: n.checkBeforeLoad, Ready: n.brokerReady,
		})
	}
	n.awaitQuorum(ctx, member)
	<-ctx.Done()
	return nil
}

// quorumMember returns nil until the member is open.
func (n *node) quorumMember() quorum.Member {
	if member := n.member.Load(); member != nil {
		return *member
	}
	return nil
}
