package tier

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// parallelUploads is how many segments of a partition are uploaded at a time, for one commit. It is fixed,
// because a larger machine uploads for more partitions instead.
const parallelUploads = 4

// dueUploads returns the end offsets of the next segments to upload.
func (k task) dueUploads() (ends []int64, _ error) {
	if k.Config.Remote.CopyDisabled {
		return nil, nil
	}
	highWatermark, _ := k.t.HighWatermark()
	from, stable, segments := k.uploadedEnd(), k.Log.LastStableOffset(highWatermark), k.Log.SegmentExtents()
	newerBytes, _ := extentAbove(segments, 0)
	for _, s := range segments[:len(segments)-1] {
		newerBytes -= s.Bytes
		if s.End <= from || s.Bytes == 0 {
			continue
		}
		if s.End > stable || len(ends) == parallelUploads {
			break
		}
		age, err := k.ageMs(s)
		if err != nil || (!k.Config.Remote.UploadDue(age, newerBytes) && !isShort(k.Log.Dir())) {
			return ends, err
		}
		ends = append(ends, s.End)
	}
	return ends, nil
}

func (k task) ageMs(s storage.SegmentExtent) (int64, error) {
	newest, err := k.Log.SegmentTime(s.Base)
	return max(time.Now().UnixMilli()-newest, 0), err
}

// upload commits the next segments if it may, and reports whether more can be due.
func (k task) upload(ctx context.Context) (more bool, _ error) {
	ends, err := k.dueUploads()
	k.t.setWaiting(len(ends) > 0)
	if len(ends) == 0 || !k.mayUpload() {
		return len(ends) > 0, err
	}
	if !k.t.writer.Settled() {
		err := k.takeOver(ctx)
		return err == nil, err // the next turn compares the log with that manifest
	}
	from := k.uploadedEnd()
	uploaded, err := k.uploadSegments(ctx, ends)
	if errors.Is(err, protocol.ErrOffsetOutOfRange) && from < k.Log.LogStartOffset() {
		// Retention or DeleteRecords has overtaken the upload. The next turn begins at the new start.
		if len(uploaded) == 0 {
			return true, nil
		}
		err = nil
	}
	if len(uploaded) == 0 {
		if err != nil {
			return false, k.committed(err)
		}
		k.t.setWaiting(false)
		return false, nil
	}
	// The store may have been another one during the uploads.
	for _, s := range uploaded {
		if err := k.t.folder.CheckObjects(ctx, s); err != nil {
			return false, k.committed(err)
		}
	}
	if err := k.commit(ctx, uploaded...); err != nil {
		return false, err
	}
	k.t.setWaiting(false)
	k.t.event(k.s.log.Debug()).Int("segments", len(uploaded)).Int64("offset", k.uploadedEnd()).Msg("uploaded segments")
	return true, err
}

// uploadSegments returns the segments up to the first that has failed.
func (k task) uploadSegments(ctx context.Context, ends []int64) (uploaded []remote.Segment, _ error) {
	w, from := k.t.writer, k.uploadedEnd()
	segments, errs := make([]remote.Segment, len(ends)), make([]error, len(ends))
	var running sync.WaitGroup
	for i, end := range ends {
		release, ok := k.roomFor(i)
		if !ok {
			break
		}
		export, err := k.export(from, end)
		errs[i] = err
		if err != nil {
			release()
			break
		}
		from = export.End
		if export.Bytes == 0 {
			release()
			continue
		}
		id := w.NextUpload()
		running.Go(func() {
			defer release()
			defer export.Release()
			segments[i], errs[i] = k.uploadOne(ctx, id, export)
		})
	}
	running.Wait()
	for i := 0; i < len(ends) && errs[i] == nil; i++ {
		if segments[i].Bytes > 0 {
			uploaded = append(uploaded, segments[i])
		}
	}
	return uploaded, cmp.Or(errs...)
}

// roomFor takes room for the upload with an index in this turn. The first upload has the turn's own room. The
// later uploads never wait, because that would delay the commit of those that have begun.
func (k task) roomFor(index int) (release func(), ok bool) {
	if index == 0 {
		return func() {}, true
	}
	if k.s.uploadRate.delay() > 0 {
		return nil, false
	}
	ok, _ = k.s.segmentUploads.tryAcquire()
	return k.s.segmentUploads.Release, ok
}

func (k task) buildIndex(ctx context.Context, export *storage.Export) (_ *remote.Index, crc uint32, _ error) {
	if err := k.s.indexing.Acquire(ctx, 1); err != nil {
		return nil, 0, err
	}
	defer k.s.indexing.Release(1)
	return remote.BuildIndex(ctx, export)
}

func (k task) uploadOne(ctx context.Context, id remote.ID, export *storage.Export) (uploaded remote.Segment, _ error) {
	index, crc, err := k.buildIndex(ctx, export)
	if err != nil {
		return remote.Segment{}, err
	}
	id = k.t.attempts.idFor(k.t.writer, contentOf(export, crc), id)
	err = k.s.segmentUploads.Measure(ctx, export.Bytes, func() (err error) {
		uploaded, err = k.t.folder.Upload(ctx, id, export, index, crc, time.Now())
		return err
	})
	return uploaded, err
}

// export opens a range for an upload.
func (k task) export(from, to int64) (*storage.Export, error) {
	export, err := k.Log.Export(from, to)
	if err == nil {
		k.countUpload(export.Bytes)
	}
	return export, err
}

// countUpload charges an upload of this turn to the rate limit.
func (k task) countUpload(bytes int64) {
	k.s.uploadRate.add(bytes)
	k.leaveRateQueue()
}

// uploadAgain replaces a segment whose objects are lost with the local records.
func (k task) uploadAgain(ctx context.Context, lost remote.Segment) error {
	w := k.t.writer
	if !w.Settled() {
		return k.takeOver(ctx) // the next round checks that manifest
	}
	export, err := k.export(max(lost.Base, w.Manifest.LogStartOffset), lost.End)
	if err != nil {
		return err
	}
	defer export.Release()
	s, err := k.uploadOne(ctx, w.NextUpload(), export)
	if err != nil {
		return k.committed(err)
	}
	return k.replace(ctx, lost, s)
}

// replace commits a new upload of a lost segment's records.
func (k task) replace(ctx context.Context, lost, s remote.Segment) error {
	w := k.t.writer
	if !k.unchanged() {
		return k.committed(errHistoryChanged)
	}
	k.t.event(k.s.log.Warn()).Str("path", w.Prefix+lost.LogName()).Msg("uploaded a segment again, because its objects are missing or damaged")
	return k.committed(w.Commit(ctx, w.Manifest.Replace(s)))
}
