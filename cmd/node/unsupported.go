package node

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/logfile/bootfile"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/internal/unsupported"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/storage/vfs"
)

// checkBeforeLoad runs before a broker loads its logs, and reports the unsupported features in use.
// The image is up to date here, so a guard that was deleted while the broker was down does not stop
// it.
func (n *node) checkBeforeLoad(img *metadata.Image) error {
	uses := unsupported.InMetadata(img, n.Config)
	if !slices.ContainsFunc(n.Config.Dirs.Log, wasServed) {
		uses = append(uses, unsupported.AtFirstStart(img, n.Config)...)
	}
	for _, use := range uses {
		if use.Guard {
			return errors.New(use.String())
		}
	}
	if err := n.checkMissingDirs(img); err != nil {
		return err
	}
	n.uses.report(img)
	return nil
}

// wasServed reports whether a log directory has a file that klamm writes only after it has loaded the logs.
func wasServed(dir string) bool {
	hasBoot, _ := sidefile.Boot.Exists(vfs.OS(), dir)
	boot, _ := bootfile.Read(vfs.OS(), dir)
	hasStarts, _ := sidefile.LogStarts.Exists(vfs.OS(), dir)
	return (hasBoot && !boot.IsKafka) || hasStarts
}

// useReporter logs the unsupported features that the metadata uses, at startup
// and when a client adds one.
type useReporter struct {
	n       *node
	changed chan struct{} // size 1
	// logged holds the current uses. The start owns it, and afterwards run.
	logged map[string]bool
}

// useCheckInterval limits how often the reporter walks the metadata and logs.
const useCheckInterval = 5 * time.Second

// Publish implements replay.Subscriber.
func (r *useReporter) Publish(delta *metadata.Delta, img *metadata.Image) {
	if unsupported.MayChange(delta, img) {
		wait.Signal(r.changed)
	}
}

func (r *useReporter) run(ctx context.Context) error {
	if !wait.Receive(ctx, r.n.ready) {
		return nil
	}
	r.n.Metadata.Replayer.Subscribe(r)
	for wait.Receive(ctx, r.changed) {
		r.report(r.n.Metadata.Replayer.Image())
		wait.Sleep(ctx, useCheckInterval)
	}
	return nil
}

// report logs the uses that are new since the previous call.
func (r *useReporter) report(img *metadata.Image) {
	current := make(map[string]bool)
	for _, use := range unsupported.InMetadata(img, r.n.Config) {
		text := use.String()
		current[text] = true
		if !r.logged[text] {
			r.log(use)
		}
	}
	r.logged = current
}

func (r *useReporter) log(use unsupported.Use) {
	level := zerolog.WarnLevel
	if use.Guard {
		level = zerolog.ErrorLevel
	}
	r.n.Log.WithLevel(level).Str("feature", use.Feature).Stringer("detail", use).Msg("the cluster uses a feature that klamm does not support")
}
