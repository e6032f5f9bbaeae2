package config

import (
	"cmp"
	"fmt"
	"slices"
)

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
	return (r.CopyLagMs >= 0 && (ageMs < 0 || ageMs >= r.CopyLagMs)) || (r.CopyLagBytes >= 0 && newerBytes >= r.CopyLagBytes)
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

// Tiering is the state that a change of a topic's configs starts from.
type Tiering struct {
	// Available is set if the brokers have remote storage.
	Available bool
	// WasEnabled is the topic's remote.storage.enable before the change.
	WasEnabled bool
}

// validate applies Kafka's rules in Kafka's order. The texts are Kafka's.
func (t Tiering) validate(l Layers) error {
	remote := l.topicRemote()
	switch {
	case !remote.Enabled && t.WasEnabled && !remote.DeleteOnDisable:
		return errorf("It is invalid to disable remote storage without deleting remote data. " +
			"If you want to keep the remote data and turn to read only, please set `remote.storage.enable=true,remote.log.copy.disable=true`. " +
			"If you want to disable remote storage and delete all remote data, please set `remote.storage.enable=false,remote.log.delete.on.disable=true`.")
	case !remote.Enabled:
		return nil
	case !t.Available:
		return errorf("Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage.")
	}
	size, age := l.retention("bytes"), l.retention("ms")
	err := cmp.Or(ValidateTieredPolicy(l), size.checkLocal(""), age.checkLocal(""), size.checkCopyLag(""), age.checkCopyLag(""))
	if remote.CopyDisabled {
		err = cmp.Or(err, size.checkAllLocal(), age.checkAllLocal())
	}
	return err
}

// ValidateTieredPolicy refuses a cleanup.policy, set or inherited, that a tiered topic cannot have.
func ValidateTieredPolicy(l Layers) error {
	if slices.Contains(l.topicValue("cleanup.policy").List, "compact") {
		return errorf("Remote log storage only supports topics with cleanup.policy=delete or cleanup.policy being an empty list.")
	}
	return nil
}

// checkLocal refuses a local retention above the total one. prefix is "log." for the broker's keys.
func (r retention) checkLocal(prefix string) error {
	local, total := prefix+"local.retention."+r.unit, prefix+"retention."+r.unit
	switch {
	case r.total < 0:
	case r.local == -1:
		return invalid(local, "-1", fmt.Sprintf("Value must not be -1 as %s value is set as %d.", total, r.total))
	case r.local > r.total:
		return invalid(local, fmt.Sprint(r.local), fmt.Sprintf("Value must not be more than %s property value: %d", total, r.total))
	}
	return nil
}

func (r retention) checkCopyLag(prefix string) error {
	if local := r.effectiveLocal(); local >= 0 && r.copyLag > local {
		return invalid(prefix+"remote.copy.lag."+r.unit, fmt.Sprint(r.copyLag),
			fmt.Sprintf("Value must not exceed %slocal.retention.%s (effective value: %d)", prefix, r.unit, local))
	}
	return nil
}

func (r retention) checkAllLocal() error {
	if r.local != sameAsTotal && r.local != r.total {
		return errorf("When `remote.log.copy.disable` is set to true, the `local.retention.%s` and `retention.%[1]s` must be set to the identical value "+
			"because there will be no more logs copied to the remote storage.", r.unit)
	}
	return nil
}
