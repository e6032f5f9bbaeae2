package config

// TopicRemote is what a topic's configs say about tiered storage.
type TopicRemote struct {
	// remote.storage.enable, remote.log.copy.disable, remote.log.delete.on.disable
	Enabled, CopyDisabled, DeleteOnDisable bool
	// local.retention.ms, local.retention.bytes, with -2 replaced by the total retention. -1 is no
	// limit.
	LocalRetentionMs, LocalRetentionBytes int64
	// remote.copy.lag.ms, remote.copy.lag.bytes, with -1 replaced by the local retention. If that
	// has no limit, the lag stays -1 and is never reached.
	CopyLagMs, CopyLagBytes int64
}

// UploadDue reports whether a closed segment has reached one of the copy lags (KIP-1241). ageMs is
// the time since its largest timestamp, and newerBytes is the size of the local log after it. As
// in Kafka, a timestamp in the future does not delay the upload.
func (r TopicRemote) UploadDue(ageMs, newerBytes int64) bool {
	return r.CopyLagMs >= 0 && (ageMs < 0 || ageMs >= r.CopyLagMs) || r.CopyLagBytes >= 0 && newerBytes >= r.CopyLagBytes
}

// retention holds a topic's limits in one unit, as they are configured.
type retention struct {
	unit                  string // "ms" or "bytes"
	total, local, copyLag int64
}

// sameAsTotal is the local retention that stands for the total one.
const sameAsTotal = -2

func (l Layers) retention(unit string) retention {
	return retention{unit, l.topicValue("retention." + unit).Int, l.topicValue("local.retention." + unit).Int, l.topicValue("remote.copy.lag." + unit).Int}
}

func (r retention) effectiveLocal() int64 {
	if r.local == sameAsTotal {
		return max(r.total, -1)
	}
	return r.local
}

func (r retention) effectiveCopyLag() int64 {
	if r.copyLag == -1 {
		return r.effectiveLocal()
	}
	return r.copyLag
}

func (l Layers) topicRemote() TopicRemote {
	age, size := l.retention("ms"), l.retention("bytes")
	return TopicRemote{
		Enabled:             l.topicValue("remote.storage.enable").Bool,
		CopyDisabled:        l.topicValue("remote.log.copy.disable").Bool,
		DeleteOnDisable:     l.topicValue("remote.log.delete.on.disable").Bool,
		LocalRetentionMs:    age.effectiveLocal(),
		LocalRetentionBytes: size.effectiveLocal(),
		CopyLagMs:           age.effectiveCopyLag(),
		CopyLagBytes:        size.effectiveCopyLag(),
	}
}
