package host

import (
	"errors"
	"fmt"
	"time"

	"github.com/klamm/klamm/internal/node/kept"
	"github.com/klamm/klamm/metadata/replay"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// Metadata is the node's copy of the metadata log, and the images that are built from it.
type Metadata struct {
	FS       vfs.FS
	Dir      string
	Log      *storage.Log
	Replayer *replay.Replayer
	// History is the replayer as the metadata follower uses it.
	History *replay.History
}

// KRaftVersion returns the finalized kraft.version.
func (m *Metadata) KRaftVersion() int16 { return m.Replayer.Quorum().Version }

// Close closes the log.
func (m *Metadata) Close() error {
	if err := errors.Join(m.History.Close(), m.Log.Close()); err != nil {
		return fmt.Errorf("close the metadata log: %w", err)
	}
	return nil
}

// OpenMetadata opens the metadata log in a directory, replays it, and sets n.Metadata.
func (n *Node) OpenMetadata(fsys vfs.FS, dir string) error {
	logConfig := storage.DefaultLogConfig()
	logConfig.SegmentBytes = n.Config.Metadata.SegmentBytes
	logConfig.SegmentMs = n.Config.Metadata.SegmentAge.Milliseconds()
	// Retention applies only to records that a snapshot covers (replay.RunSnapshots).
	logConfig.RetentionBytes = n.Config.Metadata.RetentionBytes
	logConfig.RetentionMs = -1
	if n.Config.Metadata.RetentionAge >= 0 {
		logConfig.RetentionMs = n.Config.Metadata.RetentionAge.Milliseconds()
	}
	// The clean-shutdown marker covers only partition logs, because this log closes after them.
	// Records that a snapshot covers were synced before it completed, so recovery starts after
	// them.
	checkpoints, err := snapshot.Checkpoints(fsys, dir)
	if err != nil {
		return fmt.Errorf("find snapshots: %w", err)
	}
	var synced int64
	for _, id := range checkpoints {
		synced = max(synced, id.Offset)
	}
	log, err := storage.OpenLog(fsys, dir, storage.LogOptions{
		Config:        logConfig,
		TopicID:       protocol.MetadataTopicID,
		RecoveryPoint: synced,
		Resume:        true,
		Dir:           n.Dirs[0],
		Log:           n.Log,
	})
	if err != nil {
		return fmt.Errorf("open the metadata log: %w", err)
	}
	replayer, err := replay.New(replay.Config{
		Log:      log,
		FS:       fsys,
		Dir:      dir,
		Observer: !n.Config.Node.IsController,
		Keep:     new(replay.KeepFunc(n.keepMetadata(fsys, log, dir))),
	}, n.Log)
	if err != nil {
		return errors.Join(err, log.Close())
	}
	history, err := replay.NewHistory(replayer)
	if err != nil {
		return errors.Join(err, log.Close())
	}
	n.Metadata = &Metadata{FS: fsys, Dir: dir, Log: log, Replayer: replayer, History: history}
	return nil
}

// keepMetadata returns the function that saves a copy of the metadata log before it is truncated.
func (n *Node) keepMetadata(fsys vfs.FS, log *storage.Log, dir string) func(reason string) error {
	return func(reason string) error {
		if log.LEO() == 0 {
			return nil
		}
		path, err := kept.Save(fsys, dir, log.LEO(), reason, time.Now())
		if err != nil {
			return fmt.Errorf("%w; free space on that volume, because the log is not truncated without a copy", err)
		}
		n.Log.Warn().Str("path", path).Str("reason", reason).Msg("kept a copy of the metadata log; klamm metadata dump prints it")
		return nil
	}
}
