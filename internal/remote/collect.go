package remote

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/klamm/klamm/internal/remote/objectstore"
)

// Garbage is what a collection has left for later.
type Garbage struct {
	// Waiting is set if objects become deletable once the delay has passed.
	Waiting bool
	// Orphans is set if failed uploads or takeovers become deletable only after another commit.
	Orphans bool
	// LostManifestObjects counts the objects of segments that a lost manifest has listed. They may be
	// the last copy of their records, so only an operator deletes them.
	LostManifestObjects int
	// FirstLostManifestKey is the key of the first of those objects.
	FirstLostManifestKey string
}

// Collect deletes the objects that no manifest has needed since a time. No upload may be running.
func (w *Writer) Collect(ctx context.Context, before time.Time) (left Garbage, _ error) {
	objects, err := w.Store.List(ctx, objectstore.Query{Prefix: w.Prefix})
	if err != nil {
		return left, err
	}
	// This confirms the newest manifest of the listing, and stops a former leader.
	if err := w.Refresh(ctx); err != nil || w.Manifest == nil || w.Unsettled() {
		orphans := w.Manifest == nil && w.onlyFences(objects)
		return Garbage{Waiting: orphans || w.Unsettled(), Orphans: orphans}, err
	}
	horizon := &Manifest{} // nothing precedes it
	if id, ok := w.horizon(objects, before); ok {
		if horizon, err = w.readManifest(ctx, id, w.Manifest); err != nil {
			return left, err
		}
	}
	neededThen, neededNow := horizon.Names(), w.Manifest.Names()
	for _, o := range objects {
		name := strings.TrimPrefix(o.Key, w.Prefix)
		id, isManifest := parseManifestName(name)
		upload, isUpload := parseObjectName(name)
		claimed, isClaim := parseClaimName(name)
		switch {
		case neededNow[name]:
		// A first manifest's pages precede its commit, so an earlier page can be a failed upload.
		case isUpload && upload.Epoch < w.Manifest.FirstEpoch && !strings.HasSuffix(name, ".page"):
			left.LostManifestObjects++
			left.FirstLostManifestKey = cmp.Or(left.FirstLostManifestKey, o.Key)
		case isManifest && id.Before(horizon.ID), isClaim && claimed < horizon.ID.Epoch, isUpload && horizon.follows(upload) && !neededThen[name]:
			if err := w.Store.Delete(ctx, o.Key); err != nil {
				return left, err
			}
		case isUpload, isManifest && id != w.Manifest.ID:
			left.Waiting, left.Orphans = true, left.Orphans || (isUpload && !w.Manifest.follows(upload))
		}
	}
	return left, nil
}

// onlyFences reports whether a listing has only fences and claims, as when a leader has failed
// before the first commit. Uploads without a manifest are no orphans: the bucket may have lost it.
func (p Partition) onlyFences(objects []objectstore.Object) bool {
	for _, o := range objects {
		name := strings.TrimPrefix(o.Key, p.Prefix)
		_, isClaim := parseClaimName(name)
		if id, ok := parseManifestName(name); !isClaim && (!ok || !id.isFence()) {
			return false
		}
	}
	return len(objects) > 0
}

// follows reports whether an upload had ended before the manifest, so that no later one can add it.
func (m *Manifest) follows(upload ID) bool { return upload.Before(ID{m.ID.Epoch, m.NextUpload}) }

// horizon returns the newest manifest from before a time that is known to have been committed,
// because it is the current one or has a successor in its epoch.
func (w *Writer) horizon(objects []objectstore.Object, before time.Time) (ID, bool) {
	newer := ID{Epoch: -1}
	for _, o := range objects {
		id, ok := parseManifestName(strings.TrimPrefix(o.Key, w.Prefix))
		if !ok || id.isFence() {
			continue
		}
		if committed := id == w.Manifest.ID || id.Epoch == newer.Epoch; committed && o.Modified.Before(before) {
			return id, true
		}
		newer = id
	}
	return ID{}, false
}
