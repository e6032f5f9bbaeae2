package remote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// ErrFenced means that the bucket has a higher leader epoch. It is final for a Writer.
var ErrFenced = errors.New("a later leader has taken over the partition's remote log")

// ErrRolledBack means that the bucket no longer lists the newest manifest that a Writer has committed.
var ErrRolledBack = errors.New("the bucket has lost the manifest that this leader has committed")

// Writer changes a partition's manifest in one leader epoch. An epoch must have only one Writer.
// It is not safe for concurrent use.
type Writer struct {
	Partition
	Epoch protocol.LeaderEpoch
	// WriterID is random, and differs between the processes that write to a store.
	WriterID protocol.UUID
	// CheckStore fails unless the store is the cluster's own. It runs before each fence and manifest
	// is written, and may be nil.
	CheckStore func(context.Context) error
	// MetadataPosition returns MetadataOffset and MetadataEpoch for the next manifest. It may be nil.
	MetadataPosition func() (int64, protocol.ControllerEpoch)
	// Head is the result of the last Refresh or commit.
	Head

	fenced    error
	successor protocol.LeaderEpoch // of the fence that has stopped this writer, or 0
	claimed   bool                 // no other writer has this epoch
	owner     bool                 // the fence is in place, and Head was read after it
	pending   *Manifest            // a commit with an unknown outcome
	uploads   int64
	// firstUpload is the N of this writer's first upload.
	firstUpload int64
	// pagesLost makes the next commit write all pages again.
	pagesLost bool
	// epochs has the leader epochs that were read from abandoned segments. Objects never change.
	epochs map[segmentOffset]protocol.LeaderEpoch
}

// Settled reports whether this writer has committed the newest manifest.
func (w *Writer) Settled() bool {
	return w.owner && w.fenced == nil && w.pending == nil && w.Manifest != nil && w.Top == w.Manifest.ID
}

// IsOwner reports whether this writer has fenced the earlier leaders. It reads no manifest after that.
func (w *Writer) IsOwner() bool { return w.owner }

// Unsettled reports whether other replicas cannot rely on the newest manifest until a commit.
func (w *Writer) Unsettled() bool {
	return w.pending != nil || (w.Manifest != nil && w.Top != w.Manifest.ID)
}

// RolledBack reports whether the last listing lacked a manifest from which this writer has continued.
func (w *Writer) RolledBack() bool {
	return w.owner && w.Manifest != nil && w.Top.Before(w.Manifest.ID)
}

// Stopped returns the final error of a writer that has met a later leader or a second writer, or nil.
func (w *Writer) Stopped() error { return w.fenced }

// Successor returns the later leader epoch that has fenced this writer, or 0.
func (w *Writer) Successor() protocol.LeaderEpoch { return w.successor }

// HasUploaded reports whether a segment's batches are from this writer.
func (w *Writer) HasUploaded(s Segment) bool {
	return w.owner && !s.Restored && s.Log.Epoch == w.Epoch && s.Log.N >= w.firstUpload
}

// DiscardPages makes the next commit independent of the pages in the bucket.
func (w *Writer) DiscardPages() { w.pagesLost = true }

func (w *Writer) checkStore(ctx context.Context) error {
	if w.CheckStore == nil {
		return nil
	}
	return w.CheckStore(ctx)
}

// hasWritten reports whether a manifest of its epoch can be from this writer, once it is the owner.
func (w *Writer) hasWritten(id ID) bool {
	return id.isFence() || (w.pending != nil && id == w.pending.ID) || (w.Manifest != nil && !w.Manifest.ID.Before(id))
}

func (w *Writer) checkFence(top ID) error {
	if w.owner && top.Epoch == w.Epoch && !w.hasWritten(top) { // that writer's release puts no claims
		w.fenced = fmt.Errorf("%w in this leader's epoch, as %s shows", ErrSecondWriter, w.Prefix+top.ManifestName())
	}
	if top.Epoch > w.Epoch {
		w.successor = top.Epoch
		w.fenced = fmt.Errorf("%w: the bucket has leader epoch %d, and this leader %d", ErrFenced, top.Epoch, w.Epoch)
	}
	return w.fenced
}

// Refresh reads the head again, and fails if this leader has been replaced.
func (w *Writer) Refresh(ctx context.Context) (err error) {
	if w.fenced != nil {
		return w.fenced
	}
	head := w.Head
	if w.owner {
		head.Top, _, err = w.listHead(ctx)
	} else {
		head, err = w.Load(ctx, w.Manifest)
	}
	if err == nil {
		err = w.checkFence(head.Top)
	}
	if err == nil && !w.claimed && head.Top.Epoch == w.Epoch {
		err = w.checkClaims(ctx)
	}
	if err == nil {
		w.Head = head
	}
	return err
}

// TakeOver makes the writer Settled. It fences earlier leaders and commits their last manifest as
// its own, or first if there is none. It also completes a commit that has failed.
func (w *Writer) TakeOver(ctx context.Context, first Manifest) error {
	switch {
	case w.fenced != nil || w.Settled():
		return w.fenced
	case w.pending != nil:
		return w.commitPending(ctx)
	case !w.owner:
		if err := w.fence(ctx); err != nil {
			return err
		}
	}
	first.FirstEpoch = w.Epoch
	if w.Manifest != nil {
		first = *w.Manifest
	}
	return w.commit(ctx, first)
}

func (w *Writer) fence(ctx context.Context) error {
	if err := w.checkStore(ctx); err != nil {
		return err
	}
	if err := w.claim(ctx); err != nil {
		return err
	}
	name := ID{Epoch: w.Epoch}.ManifestName()
	if err := w.put(ctx, name, objectstore.Bytes(nil)); err != nil {
		return err
	}
	if err := w.Refresh(ctx); err != nil {
		return err
	}
	if w.Top.Epoch < w.Epoch {
		return w.notListed(name)
	}
	w.owner = true
	if w.Manifest != nil && w.Manifest.ID.Epoch == w.Epoch {
		w.uploads, w.firstUpload = w.Manifest.NextUpload, w.Manifest.NextUpload
	}
	return nil
}

func (w *Writer) notListed(name string) error {
	return w.failed(name, errors.New("the store does not list this key first after it was written; it must have consistent, ordered listings, and no other cluster may write there"))
}

// NextUpload returns the ID for an object. The next commit must name it or never will.
func (w *Writer) NextUpload() ID {
	w.uploads++
	return ID{w.Epoch, w.uploads - 1}
}

// Commit replaces the manifest. Call it after TakeOver, and call that again after an error.
func (w *Writer) Commit(ctx context.Context, next Manifest) error {
	if !w.owner || w.pending != nil {
		panic("remote: a commit without a takeover in " + w.Prefix)
	}
	// An empty or lagging store would list the new manifest first too.
	if err := w.Refresh(ctx); err != nil {
		return err
	}
	if w.RolledBack() {
		return w.failed(w.Manifest.ID.ManifestName(), ErrRolledBack)
	}
	return w.commit(ctx, next)
}

func (w *Writer) commit(ctx context.Context, next Manifest) error {
	if w.pagesLost {
		next.Pages = nil
	}
	if err := next.validate(); err != nil {
		return fmt.Errorf("the next manifest of %s is invalid: %w", w.Prefix, err)
	}
	for len(next.unpaged()) > 2*pageSegments {
		oldest := next.unpaged()[:pageSegments]
		page := Page{w.NextUpload(), oldest[0].Base, oldest[pageSegments-1].End}
		if err := w.put(ctx, page.name(), objectstore.Bytes(encode(oldest))); err != nil {
			return err
		}
		next.Pages = append(slices.Clip(next.Pages), page)
	}
	next.ID, next.NextUpload = ID{w.Epoch, 1}, w.uploads
	if w.Manifest != nil && w.Manifest.ID.Epoch == w.Epoch {
		next.ID.N = w.Manifest.ID.N + 1
	}
	if w.MetadataPosition != nil {
		next.MetadataOffset, next.MetadataEpoch = w.MetadataPosition()
	}
	w.pending, w.pagesLost = &next, false
	return w.commitPending(ctx)
}

// commitPending writes the same bytes at each attempt, because a replica may have read an earlier one.
func (w *Writer) commitPending(ctx context.Context) error {
	if err := w.checkStore(ctx); err != nil {
		return err
	}
	stored := *w.pending
	stored.Segments = stored.unpaged()
	if err := w.put(ctx, stored.ID.ManifestName(), objectstore.Bytes(encode(stored))); err != nil {
		return err
	}
	top, _, err := w.listHead(ctx)
	if err != nil {
		return err
	}
	if err := w.checkFence(top); err != nil {
		return err
	}
	if top != stored.ID {
		return w.notListed(stored.ID.ManifestName())
	}
	w.Head, w.pending = Head{top, w.pending}, nil
	return nil
}

// Upload stores a range of a log, with the results of BuildIndex. It counts only once a manifest names it.
func (p Partition) Upload(ctx context.Context, id ID, e *storage.Export, index *Index, crc uint32, now time.Time) (Segment, error) {
	s := Segment{Base: e.Base, End: e.End, Bytes: e.Bytes, MaxTimestampMs: -1, UploadedMs: now.UnixMilli(), Log: id}
	for _, b := range index.Blocks {
		s.MaxTimestampMs = max(s.MaxTimestampMs, b.MaxTimestampMs)
	}
	if err := p.put(ctx, s.LogName(), objectstore.Body{ReaderAt: e, Size: e.Bytes, CRC32C: crc}); err != nil {
		return Segment{}, err
	}
	return p.putMeta(ctx, s, id, index, e.Producers)
}

// Shorten returns a segment that ends earlier, with the producer snapshot at that offset.
func (p Partition) Shorten(ctx context.Context, id ID, s Segment, end int64, producers []byte) (Segment, error) {
	if s.Restored { // it has no producer state
		s.End = end
		return s, nil
	}
	index, err := p.ReadIndex(ctx, s)
	if err != nil {
		return Segment{}, err
	}
	s.End = end
	return p.putMeta(ctx, s, id, index, producers)
}

func (p Partition) putMeta(ctx context.Context, s Segment, id ID, index *Index, producers []byte) (Segment, error) {
	data := index.encode()
	s.Meta, s.IndexBytes = id, int64(len(data))
	return s, p.put(ctx, s.MetaName(), objectstore.Bytes(append(data, producers...)))
}
