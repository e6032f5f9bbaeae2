package tier

import (
	"cmp"
	"context"
	"slices"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/remote"
)

// Seed makes a manifest the first of a restored partition, unless that has one, and continues the
// leader's log after it.
func (s *Service) Seed(ctx context.Context, p *replica.Partition, first *remote.Manifest) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	t := s.partition(p)
	if !t.beginNext(ctx, cancel) {
		return ctx.Err()
	}
	defer s.end(t)
	k := s.newTask(t)
	if err := s.bucketErr(); err != nil || k.Log == nil || !k.Leads {
		return cmp.Or(err, errHistoryChanged)
	}
	k.openWriter()
	if err := k.fence(ctx, *first); err != nil {
		return err
	}
	return k.reconcile(ctx)
}

// adopt copies the oldest borrowed segments if it may, and reports whether there were any. It waits
// until the topic serves, so that it does not slow the restore down.
func (k task) adopt(ctx context.Context) (more bool, err error) {
	w := k.t.writer
	if w.Manifest == nil || k.Config.Restoring || !slices.ContainsFunc(w.Manifest.Segments, remote.Segment.IsBorrowed) {
		return false, nil
	}
	if !k.mayUpload() {
		return true, nil
	}
	if !w.Settled() {
		err := k.takeOver(ctx)
		return err == nil, err
	}
	next, copied, failed := *w.Manifest, 0, 0
	for _, s := range w.Manifest.Segments {
		if !s.IsBorrowed() {
			continue
		}
		if max(copied, failed) == parallelUploads {
			break
		}
		// The next turn waits for the rate limit. After only failures, it would begin with the same segments.
		if copied > 0 && k.s.uploadRate.delay() > 0 {
			break
		}
		// A segment that fails must not keep the later ones in their origin.
		id := k.t.attempts.idFor(w, contentOfBorrowed(s), w.NextUpload())
		if own, copyErr := k.copyBorrowed(ctx, id, s); copyErr != nil {
			err, failed = cmp.Or(err, copyErr), failed+1
		} else {
			next, copied = next.Replace(own), copied+1
		}
	}
	if copied == 0 {
		return false, k.committed(err)
	}
	if err := k.committed(w.Commit(ctx, next)); err != nil {
		return false, err
	}
	return true, err
}

// copyBorrowed copies one segment. That may pass through this broker, so it counts as an upload.
func (k task) copyBorrowed(ctx context.Context, id remote.ID, borrowed remote.Segment) (own remote.Segment, err error) {
	k.countUpload(borrowed.Bytes)
	err = k.s.segmentUploads.Measure(ctx, borrowed.Bytes, func() (err error) {
		own, err = k.t.writer.Adopt(ctx, id, borrowed)
		return err
	})
	return own, err
}
