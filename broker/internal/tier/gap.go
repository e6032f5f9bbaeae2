package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/klamm/klamm/internal/remote"
)

// errGap marks records that are neither on this broker nor in the bucket.
var errGap = errors.New("no manifest lists them")

func (t *partition) gap(from, to int64) error {
	return fmt.Errorf("offsets %d to %d are not on this broker, and below %s %w; check klamm.remote.url, restore the objects, move the leader to a replica that has them, or give them up with klamm topic delete-records",
		from, to-1, t.folder.Prefix, errGap)
}

// hasGap reports whether the leader's manifest ends below its local records.
func (k task) hasGap(r remote.Replica) bool { return k.uploadedEnd() < r.LocalStart }

func (k task) gapError(r remote.Replica) error { return k.t.gap(k.uploadedEnd(), r.LocalStart) }

// checkGap fails if the manifest does not reach the local records, and cannot be extended to them.
// Nothing is uploaded then.
func (k task) checkGap(ctx context.Context) error {
	r := remote.ReplicaOf(k.Log)
	if !k.hasGap(r) {
		return nil
	}
	if err := k.refresh(ctx); err != nil {
		return err
	}
	m := cmp.Or(k.t.writer.Manifest, &remote.Manifest{})
	switch {
	case !k.hasGap(r):
		return errHistoryChanged
	case r.LocalStart <= m.Released: // this broker has missed that tiering was turned off
	case len(m.Segments) == 0 && !k.Log.HasOffloaded(): // they expired before tiering was turned on
	case len(m.Abandoned) > 0:
		return k.reclaim(ctx, r)
	default:
		return k.gapError(r)
	}
	return k.t.Expire(k.LeaderEpoch, r.LocalStart)
}

// reclaim closes a gap with the segments of this leader's history that another leader has overwritten.
func (k task) reclaim(ctx context.Context, r remote.Replica) error {
	w := k.t.writer
	// The gap may instead come from lost manifests, which a takeover would hide once they are restored.
	// Abandoned segments that fill it rule that out.
	if !w.Settled() {
		if found, err := w.Reclaimable(ctx, r); len(found) == 0 {
			return cmp.Or(err, k.gapError(r))
		}
		if err := k.fence(ctx, *w.Manifest); err != nil {
			return err
		}
	}
	if w.Manifest.Match(r) < w.Manifest.End || !k.hasGap(r) {
		return errHistoryChanged
	}
	producers, err := k.Log.ProducerSnapshot(r.LocalStart)
	if err != nil {
		return err
	}
	switch next, err := w.Reclaim(ctx, r, producers); {
	case err != nil:
		return k.committed(err)
	case next == nil:
		return k.gapError(r)
	case !k.unchanged():
		return k.committed(errHistoryChanged)
	default:
		k.t.event(k.s.log.Info()).Int64("from", k.uploadedEnd()).Int64("to", r.LocalStart).Msg("using remote segments again that another leader had overwritten")
		return k.committed(w.Commit(ctx, *next))
	}
}
