package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/cmd/internal/security"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/resources"
	"github.com/klamm/klamm/internal/kept"
	"github.com/klamm/klamm/internal/request/clientquota"
	"github.com/klamm/klamm/metadata/replay"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
	"github.com/klamm/klamm/telemetry"
)

// node is what the halves of a node share.
type node struct {
	cfg     *config.Config
	opts    Options
	bound   boundListeners
	log     zerolog.Logger
	asked   zerolog.Logger // log for what clients can cause as often as they like
	dirs    []*storage.Dir // the metadata log's first
	missing dirList        // directories that the node had, and that are gone without a replacement
	// unlisted is set if a broker starts without a list of its directories.
	unlisted bool
	cluster  string
	budget   resources.Budget
	memory   *server.Memory // of requests, over all listeners
	// connections are those of the broker's listeners, and of the controller's,
	// which have the same limits, each for itself.
	connections map[protocol.ListenerKind]*server.Connections
	limits      *connectionLimits                           // of both
	latencies   map[protocol.ListenerKind]*server.Latencies // nil without a metrics listener
	security    *security.Security
	gauges      gauges
	// metadataVolume is nil if the metadata log is in a log directory of a broker.
	metadataVolume atomic.Pointer[volume]
	ready          chan struct{} // closed when the node has started
	uses           *useReporter

	authorization authorization
	quotas        *clientquota.Quotas
}

// Run runs a node until ctx ends, and returns nil after a clean shutdown. version
// identifies the build.
func Run(ctx context.Context, cfg *config.Config, version string, log zerolog.Logger) error {
	return RunWith(ctx, cfg, Options{Version: version, Log: log})
}

// RunWith is Run with options.
func RunWith(ctx context.Context, cfg *config.Config, opts Options) (err error) {
	n := &node{cfg: cfg, opts: opts, log: opts.Log, asked: telemetry.LimitRepeats(opts.Log), budget: opts.claimBudget()}
	n.bound.byAddress = maps.Clone(opts.Bound)
	defer n.bound.close()
	begin := time.Now()
	n.ready = make(chan struct{})
	n.uses = &useReporter{n: n, changed: make(chan struct{}, 1)}
	n.applyLimits(ctx)
	if err := n.openDirs(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, n.closeDirs()) }()
	if err := n.loadSecurity(); err != nil {
		return err
	}
	watched, err := n.serveMetrics(ctx, opts.Version)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, watched.stop()) }()

	meta, err := n.openMetadata()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, meta.close()) }()
	if err := n.openAuthorization(meta); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, n.authorization.audit.Close()) }()
	base := newStage(ctx)
	defer func() { err = errors.Join(err, base.stop()) }()
	base.run("ballast", meta.ballast.Run)
	base.run("metadata volume", n.watchMetadataVolume)
	n.startQuotas(base, meta)
	meta.replayer.Subscribe(n.security)
	base.run("security", n.security.Run)
	base.run("check for unsupported features", func(ctx context.Context) error { return n.uses.run(ctx, meta) })

	return n.runWithStartupLimit(ctx, meta, begin)
}

// metadata is the node's copy of the metadata log and what comes of it.
type metadata struct {
	dir      string
	log      *storage.Log
	replayer *replay.Replayer
	history  *replay.History // the replayer as the follower uses it
	ballast  *storage.Ballast
}

func (n *node) openMetadata() (*metadata, error) {
	dir := filepath.Join(n.cfg.Dirs.Metadata, protocol.MetadataTopic+"-0")
	ballast := storage.NewBallast(vfs.OS(), dir, n.log)
	if err := ballast.Release(); err != nil {
		return nil, err
	}
	logConfig := storage.DefaultLogConfig()
	logConfig.SegmentBytes = n.cfg.Metadata.SegmentBytes
	logConfig.SegmentMs = n.cfg.Metadata.SegmentAge.Milliseconds()
	// What lies below the snapshots goes by these (replay.RunSnapshots).
	logConfig.RetentionBytes = n.cfg.Metadata.RetentionBytes
	logConfig.RetentionMs = -1
	if n.cfg.Metadata.RetentionAge >= 0 {
		logConfig.RetentionMs = n.cfg.Metadata.RetentionAge.Milliseconds()
	}
	// A clean-shutdown mark speaks for the partitions' logs: this one is closed
	// after they are. What a snapshot holds was synced before it counted.
	checkpoints, err := snapshot.Checkpoints(vfs.OS(), dir)
	if err != nil {
		return nil, fmt.Errorf("find snapshots: %w", err)
	}
	var synced int64
	for _, id := range checkpoints {
		synced = max(synced, id.Offset)
	}
	log, err := storage.OpenLog(vfs.OS(), dir, storage.LogOptions{
		Config:        logConfig,
		TopicID:       protocol.MetadataTopicID,
		RecoveryPoint: synced,
		Dir:           n.dirs[0],
		Log:           n.log,
	})
	if err != nil {
		return nil, fmt.Errorf("open the metadata log: %w", err)
	}
	replayer, err := replay.New(replay.Config{Log: log, FS: vfs.OS(), Dir: dir, Observer: !n.cfg.Node.IsController, Keep: new(replay.KeepFunc(n.keepMetadata(log, dir)))}, n.log)
	if err != nil {
		return nil, errors.Join(err, log.Close())
	}
	history, err := replay.NewHistory(replayer)
	if err != nil {
		return nil, errors.Join(err, log.Close())
	}
	n.gauges.replayer.Store(replayer)
	return &metadata{dir: dir, log: log, replayer: replayer, history: history, ballast: ballast}, nil
}

// keepMetadata returns the function that saves a copy of the metadata log before it is truncated.
func (n *node) keepMetadata(log *storage.Log, dir string) func(reason string) error {
	return func(reason string) error {
		if log.LEO() == 0 {
			return nil
		}
		path, err := kept.Save(vfs.OS(), dir, log.LEO(), reason, time.Now())
		if err != nil {
			return fmt.Errorf("%w; free space on that volume, because the log is not truncated without a copy", err)
		}
		n.log.Warn().Str("path", path).Str("reason", reason).Msg("kept a copy of the metadata log; klamm metadata dump prints it")
		return nil
	}
}

func (m *metadata) close() error {
	if err := errors.Join(m.history.Close(), m.log.Close()); err != nil {
		return fmt.Errorf("close the metadata log: %w", err)
	}
	return nil
}
