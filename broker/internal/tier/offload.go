package tier

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/storage"
)

// minEarlyRollBytes is the smallest active segment that is closed to make room on its volume.
const minEarlyRollBytes = 1 << 20

func (k task) localRetention() remote.Retention {
	return remote.Retention{Ms: k.Config.Remote.LocalRetentionMs, Bytes: k.Config.Remote.LocalRetentionBytes}
}

// maybeRoll closes an active segment that local retention would remove, so that it can be uploaded.
func (k task) maybeRoll() error {
	if !k.tiered() || k.Config.Remote.CopyDisabled || k.AwaitsManifest {
		return nil
	}
	// Tasks also run after each upload. Records with old timestamps would then get a segment each.
	if time.Since(k.t.rollChecked) < k.s.cfg.Interval/2 && !isShort(k.Log.Dir()) {
		return nil
	}
	k.t.rollChecked = time.Now()
	segments := k.Log.SegmentExtents()
	active := segments[len(segments)-1]
	if active.Bytes == 0 {
		return nil
	}
	age, err := k.ageMs(active)
	// While closed segments wait, only an idle log rolls: a busy one would get many small segments.
	keep, alone := k.localRetention(), len(segments) == 1
	idle := k.t.lastLEO == active.End
	k.t.lastLEO = active.End
	if err != nil || (!alone && !idle) || (!keep.Drops(age, 0) && !(isShort(k.Log.Dir()) && active.Bytes >= minEarlyRollBytes)) {
		return err
	}
	return k.Log.Roll()
}

// unwanted returns the end offsets of the oldest segments that this broker need not keep: by local
// retention, because the volume is nearly full, or because they are damaged.
func (k task) unwanted() (ends []int64, _ error) {
	short, segments := isShort(k.Log.Dir()), k.Log.SegmentExtents()
	if (k.Config.Remote.CopyDisabled || k.t.chase.holds()) && !short {
		return nil, nil
	}
	var damagedTo int64
	for _, r := range k.Log.Damage() {
		if !r.Suspected {
			damagedTo = r.To
		}
	}
	remaining, _ := extentAbove(segments, 0)
	for _, s := range segments[:len(segments)-1] {
		age, err := k.ageMs(s)
		if remaining -= s.Bytes; err != nil || s.End > k.HighWatermark || (!short && s.Base >= damagedTo && !k.localRetention().Drops(age, remaining)) {
			return ends, err
		}
		ends = append(ends, s.End)
	}
	return ends, nil
}

// poll is a follower's backoff while the leader has not uploaded what the follower would remove.
type poll struct {
	leo   int64
	pause time.Duration
	next  time.Time
}

// follow runs a follower's tasks.
func (k task) follow(ctx context.Context) error {
	if !k.tiered() {
		return nil
	}
	if request := k.t.skip.Swap(nil); request != nil {
		return k.skipRemote(ctx, request)
	}
	return k.offload(ctx)
}

// offload removes the unwanted local segments that this broker itself finds in the bucket. So a
// leader with a wrong URL cannot make the others delete.
func (k task) offload(ctx context.Context) error {
	ends, err := k.unwanted()
	if len(ends) == 0 {
		return err
	}
	m, err := k.confirmedManifest(ctx, ends[0])
	if m == nil {
		return err
	}
	r := remote.ReplicaOf(k.Log)
	end := lastUpTo(ends, m.Match(r))
	if end <= r.LocalStart || (m.LogStartOffset > r.LogStartOffset && m.LogStartOffset > r.LocalStart) {
		return nil // in the second case, the leader has yet to confirm that the first records have expired
	}
	restoreEpochs(k.Log, m)
	for _, s := range m.Between(r.LocalStart, end) {
		if err = k.checkStored(ctx, s, r.LocalStart, end); err == nil {
			continue
		}
		end = lastUpTo(ends, s.Base)
		switch {
		case !k.Leads:
		case !remote.IsFault(err) || !isLocal(s, r):
			err = k.maybeOverrule(ctx, err)
		default:
			k.s.noteFault(k.t, fault{segment: s, err: err, wasRead: true, offset: s.Base})
			err = nil
		}
		break
	}
	if end <= r.LocalStart {
		return err
	}
	// This follows the evidence, because the store can change at any time.
	if err := k.s.CheckStore(ctx); err != nil {
		return err
	}
	if k.t.keepsLocal() {
		return err
	}
	k.t.poll = poll{}
	k.t.event(k.s.log.Debug()).Int64("offset", end).Msg("removing local segments that remote storage holds")
	return cmp.Or(k.Log.Offload(end, storage.EpochAt(m.Epochs, end-1)), err)
}

// checkStored fails unless the bucket has this replica's records of a segment between two offsets.
func (k task) checkStored(ctx context.Context, s remote.Segment, from, to int64) error {
	for _, f := range k.t.currentFaults() {
		if f.segment == s && f.wasRead && k.Leads {
			return f.err
		}
	}
	if err := k.t.folder.CheckObjects(ctx, s); err != nil || (k.Leads && k.t.writer.HasUploaded(s)) {
		return err
	}
	return k.t.folder.Compare(ctx, s, k.Log, from, to)
}

// lastUpTo returns the largest of sorted offsets that is not above a limit, or 0.
func lastUpTo(offsets []int64, limit int64) int64 {
	if n, _ := slices.BinarySearch(offsets, limit+1); n > 0 {
		return offsets[n-1]
	}
	return 0
}

// confirmedManifest asks the bucket for the committed manifest. It returns nil if that is unlikely
// to reach an offset yet.
func (k task) confirmedManifest(ctx context.Context, needed int64) (*remote.Manifest, error) {
	t, cfg := k.t, &k.s.cfg
	if k.Leads {
		if k.uploadedEnd() < needed {
			return nil, nil
		}
		// This is the second listing after the one that has found or committed the manifest.
		m := t.writer.Manifest
		if err := k.refresh(ctx); err != nil || t.writer.Unsettled() || t.writer.Manifest != m {
			return nil, err
		}
		return m, nil
	}
	if err := k.s.bucketErr(); err != nil {
		return nil, err
	}
	if leo := k.Log.LEO(); leo != t.poll.leo || isShort(k.Log.Dir()) || t.failing() {
		t.poll = poll{leo: leo}
	} else if time.Now().Before(t.poll.next) {
		return nil, nil
	}
	t.poll.next, t.poll.pause = time.Now().Add(t.poll.pause), min(t.poll.pause*3/2+cfg.Interval/4, sweepsPerCollection*cfg.SweepInterval)
	m, err := t.folder.LoadCommitted(ctx, t.known())
	t.learn(m)
	if errors.Is(err, remote.ErrUncommitted) {
		return nil, nil
	}
	return m, err
}
