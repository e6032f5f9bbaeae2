package tier

import (
	"path/filepath"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/storage"
)

// expire raises the log start offset by the total retention. It needs no request.
func (k task) expire() error {
	m, r := k.t.writer.Manifest, remote.ReplicaOf(k.Log)
	if m == nil || m.Match(r) < m.End {
		return nil
	}
	localBytes, _ := extentAbove(k.Log.SegmentExtents(), m.End)
	limits := k.t.Config().Log
	return k.expireTo(m.Expired(remote.Retention{Ms: limits.RetentionMs, Bytes: limits.RetentionBytes}, localBytes, k.Log.StartControl().AgeTime().UnixMilli()))
}

func (k task) expireTo(start int64) error {
	if start <= k.Log.LogStartOffset() {
		return nil
	}
	k.t.event(k.s.log.Info()).Int64("log_start_offset", start).Msg("retention removed remote segments")
	return k.t.Expire(k.LeaderEpoch, start)
}

// expireAfterFailure applies retention when the bucket has kept a leader from comparing its log with
// the manifest. The log's own retention by age begins only once no record is remote.
func (k task) expireAfterFailure() error {
	if !k.tiered() || k.AwaitsManifest || !k.unchanged() {
		return nil
	}
	if k.t.isCurrent(k.LeaderEpoch) {
		return k.expire()
	}
	keepMs, first := k.t.Config().Log.RetentionMs, k.Log.SegmentExtents()[0]
	start := k.Log.LocalLogStartOffset()
	if keepMs < 0 || start <= k.Log.LogStartOffset() {
		return nil
	}
	// Without a manifest, the remote records' timestamps are unknown. But all of them were appended
	// before the records of the first local segment.
	expired, err := k.isOlder(first, k.Log.StartControl().AgeTime().UnixMilli()-keepMs)
	if !expired {
		return err
	}
	return k.expireTo(start)
}

// isOlder reports whether a segment has records, and they and its last write precede a time. Neither
// suffices alone: producers can set old timestamps, and a wrong clock or a copy an old time on the file.
func (k task) isOlder(s storage.SegmentExtent, timeMs int64) (bool, error) {
	if s.Bytes == 0 {
		return false, nil
	}
	info, err := k.s.cfg.FS.Stat(filepath.Join(k.Log.Path(), segment.FileName(s.Base, segment.LogSuffix)))
	if err != nil || info.Modified.UnixMilli() >= timeMs {
		return false, err
	}
	younger, found, err := k.Log.OffsetForTimestamp(timeMs)
	return err == nil && (!found || younger.Offset >= s.End), err
}

// FutureTimestamps returns the remote segments at which the retention by age waits for a time that has not come.
func (s *Service) FutureTimestamps() (all []storage.FutureTimestamp) {
	for _, t := range s.all() {
		st, m := t.TierState(), t.known()
		if st.Log == nil || !st.Leads || m == nil || st.Config.Log.RetentionMs < 0 {
			continue
		}
		if kept := m.From(st.Log.LogStartOffset()); len(kept) > 0 {
			if future := st.Log.FutureTimestamp(kept[0].MaxTimestampMs, kept[0].End); future != nil {
				all = append(all, *future)
			}
		}
	}
	return all
}
