package tier

import (
	"path/filepath"

	"github.com/klamm/klamm/internal/logfile/logstart"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/internal/remote"
)

// expire raises the log start offset by the total retention. It needs no request.
func (k task) expire() error {
	m, r := k.t.writer.Manifest, remote.ReplicaOf(k.Log)
	if m == nil || m.Match(r) < m.End {
		return nil
	}
	localBytes, _ := extentAbove(k.Log.SegmentExtents(), m.End)
	limits := k.t.Config().Log
	return k.expireTo(m.Expired(remote.Retention{Ms: limits.RetentionMs, Bytes: limits.RetentionBytes}, localBytes, logstart.Of(k.Log).AgeTime().UnixMilli()))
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
	// Without a manifest, the remote records' timestamps are unknown. But all of them were appended
	// before the last write to the first local segment.
	keepMs, start := k.t.Config().Log.RetentionMs, k.Log.LocalLogStartOffset()
	if keepMs < 0 || start <= k.Log.LogStartOffset() {
		return nil
	}
	info, err := k.s.cfg.FS.Stat(filepath.Join(k.Log.Path(), segment.FileName(k.Log.SegmentExtents()[0].Base, segment.LogSuffix)))
	if err != nil || logstart.Of(k.Log).AgeTime().Sub(info.Modified).Milliseconds() <= keepMs {
		return err
	}
	return k.expireTo(start)
}
