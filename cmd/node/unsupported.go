package node

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/unsupported"
	cluster "github.com/klamm/klamm/metadata"
)

// checkAndLoad reports the unsupported features in use and then loads the logs.
// The image is up to date here, so a guard that was deleted while the broker was
// down does not stop it.
func (h *brokerHalf) checkAndLoad(ctx context.Context, img *cluster.Image) error {
	for _, use := range unsupported.InMetadata(img, h.n.cfg) {
		if use.Guard {
			return errors.New(use.String())
		}
	}
	if err := h.n.checkMissingDirs(img); err != nil {
		return err
	}
	h.n.uses.report(img)
	return h.load(ctx, img)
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
func (r *useReporter) Publish(delta *cluster.Delta, img *cluster.Image) {
	if nonEmpty(delta.ChangedConfigs()) || nonEmpty(delta.Base().ACLs()) != nonEmpty(img.ACLs()) {
		select {
		case r.changed <- struct{}{}:
		default:
		}
	}
}

func nonEmpty[T any](seq iter.Seq[T]) bool {
	for range seq {
		return true
	}
	return false
}

func (r *useReporter) run(ctx context.Context, meta *metadata) error {
	if !received(ctx, r.n.ready) {
		return nil
	}
	meta.replayer.Subscribe(r)
	for received(ctx, r.changed) {
		r.report(meta.replayer.Image())
		received(ctx, time.After(useCheckInterval))
	}
	return nil
}

// report logs the uses that are new since the previous call.
func (r *useReporter) report(img *cluster.Image) {
	current := make(map[string]bool)
	for _, use := range unsupported.InMetadata(img, r.n.cfg) {
		text := use.String()
		if current[text] = true; !r.logged[text] {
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
	r.n.log.WithLevel(level).Str("feature", use.Feature).Stringer("detail", use).Msg("the cluster uses a feature that klamm does not support")
}
